/* Uses the functions of paxos.h. run_bindings.sh builds it with AddressSanitizer, and runs it in an empty directory
   and a network of its own. */
#define _DEFAULT_SOURCE
#undef NDEBUG
#include <assert.h>
#include <paxos.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define OK(call) do { if ((call) != PAXOS_OK) { fprintf(stderr, "line %d: %s\n", __LINE__, paxos_error()); exit(1); } } while (0)
#define UNTIL(condition) for (int tries = 0; !(condition); usleep(5000)) assert(++tries < 6000)
#define IS(value, text) ((value).length == strlen(text) && !memcmp((value).bytes, text, strlen(text)))
enum { LONG = 30000, CALLS = 1000, PADDING = 100000, MIB = 1 << 20 };

/* Callers allocate these, so they grow only with the soname. */
_Static_assert(sizeof(paxos_status) == 112 && sizeof(paxos_member) == 280 && PAXOS_MEMBERS_MAX == 15, "sizes");

static const char CONF[] = "acceptors unicast 1=127.0.0.1:7200\nproposers unicast 1=127.0.0.1:7201\n"
                           "clients unicast\nlearners unicast\nheartbeat 20ms\nsuspect 500ms\ndata none\n";

typedef struct { uint64_t count, fired; int64_t now, remaining; int refused; } state;
static atomic_int messages, views, digests, spins;

/* A process that a callback starts inherits its mask, and must not ignore SIGTERM. */
static void has_the_mask_of_the_program(void) {
    sigset_t mask;
    assert(!pthread_sigmask(SIG_BLOCK, NULL, &mask) && !sigismember(&mask, SIGTERM));
}

static void note(void *context, int level, const char *message) {
    has_the_mask_of_the_program();
    assert(context == &messages && level >= PAXOS_LOG_ERROR && level <= PAXOS_LOG_INFO && strlen(message) > 0);
    messages++;
    spins += strstr(message, "spins for up to 250us") != NULL;
}

static int apply(void *context, const paxos_value *command, paxos_buffer *reply) {
    has_the_mask_of_the_program();
    state *s = context;
    if (command->length == 5 && !memcmp(command->bytes, "timer", 5)) {
        OK(paxos_timer_set("soon", 4, 20));
        OK(paxos_timer_set("late", 4, 1000000));
        OK(paxos_timer_set("never", 5, 20));
        OK(paxos_timer_cancel("never", 5));
    }
    s->count++;
    paxos_append(reply, &s->count, 8);
    return 0;
}
static int on_timer(void *context, const uint8_t *key, size_t length) {
    has_the_mask_of_the_program();
    ((state *)context)->fired++;
    return length != 4 || memcmp(key, "soon", 4);
}
static uint64_t digest(void *context) { has_the_mask_of_the_program(); digests++; return ((state *)context)->count; }
static int capture(void *context, void **view) {
    has_the_mask_of_the_program();
    views++;
    *view = memcpy(malloc(sizeof(state)), context, sizeof(state));
    return 0;
}
static int write_view(void *view, paxos_writer *to) {
    has_the_mask_of_the_program();
    static const char padding[PADDING];
    return paxos_snapshot_write(to, view, sizeof(state)) || paxos_snapshot_write(to, padding, PADDING);
}
static void free_view(void *view) { has_the_mask_of_the_program(); views--; free(view); }
static int restore_from(void *context, paxos_reader *from) {
    char chunk[4096];
    size_t length, rest = 0;
    if (paxos_snapshot_read(from, context, sizeof(state), &length) || length != sizeof(state)) return 1;
    while (paxos_snapshot_read(from, chunk, sizeof chunk, &length) == PAXOS_OK && length > 0) rest += length;
    return rest != PADDING;
}
static int locked_position(void *context, paxos_position *last) { return (void)context, (void)last, -1; }

static void look(void *context, void *argument) {
    state *seen = argument;
    *seen = *(state *)context;
    seen->now = paxos_now_us(), seen->remaining = paxos_timer_remaining_ms("late", 4);
    seen->refused = paxos_timer_set("x", 1, 1) == PAXOS_INVALID;
}
static state local(const paxos_replica *replica) {
    state seen;
    OK(paxos_read_local(replica, look, &seen));
    return seen;
}

static uint64_t call(const paxos_replica *replica, const paxos_request_id *id, const char *command) {
    paxos_bytes reply;
    uint64_t count;
    OK(paxos_call_once(replica, id, command, strlen(command), LONG, &reply));
    assert(reply.length == 8);
    memcpy(&count, reply.bytes, 8);
    paxos_free(reply);
    return count;
}

typedef struct { sem_t done; uint64_t last; int result, outcome, kind; } progress;
static void done(void *argument, int result, const uint8_t *reply, size_t length) {
    has_the_mask_of_the_program();
    progress *p = argument;
    p->result = result, p->outcome = paxos_error_outcome(), p->kind = paxos_error_kind();
    if (result == PAXOS_OK) assert(length == 8 && !memcmp(reply, &(uint64_t){++p->last}, 8));
    sem_post(&p->done);
}

static paxos_service service_of(state *s) {
    *s = (state){0};
    return (paxos_service){
        .size = sizeof(paxos_service),
        .machine = {.context = s, .apply = apply},
        .on_timer = on_timer,
        .digest = digest,
        .capture = capture,
        .write_view = write_view,
        .free_view = free_view,
        .restore_from = restore_from,
    };
}

static void wrong_arguments_are_errors(paxos_node *node) {
    state s;
    paxos_service service = service_of(&s);
    assert(!paxos_client_open(NULL, 2) && paxos_error_number() == PAXOS_INVALID && strstr(paxos_error(), "conf"));
    assert(!paxos_node_open_text("nonsense", 1, "none") && paxos_error_number() == PAXOS_CONFIGURATION);
    assert(!paxos_node_open(NULL, 2, "none") && paxos_error_kind() == PAXOS_KIND_CONFIGURATION);
    assert(paxos_submit(NULL, "x", 1, NULL) == PAXOS_INVALID && paxos_client_finish(NULL) == PAXOS_INVALID);
    assert(paxos_learner_fd(NULL) == -1 && paxos_now_us() == -1 && !paxos_node_replica(node, NULL));
    service.size = 8;
    assert(!paxos_node_replica(node, &service) && strstr(paxos_error(), "size"));
    service = service_of(&s), service.machine.apply = NULL;
    assert(!paxos_node_replica(node, &service) && strstr(paxos_error(), "apply"));
    service = service_of(&s), service.machine.position = locked_position;
    assert(!paxos_node_replica(node, &service) && paxos_error_kind() == PAXOS_KIND_STATE_MACHINE);
    paxos_free((paxos_bytes){0}), paxos_node_close(NULL);
}

static void a_child_refuses_what_it_inherits(paxos_node *node, paxos_replica *replica) {
    int status;
    if (fork() == 0) {
        paxos_bytes reply;
        assert(paxos_call(replica, "x", 1, LONG, &reply) == PAXOS_ENDED && paxos_error_kind() == PAXOS_KIND_FORKED);
        assert(paxos_node_status(node, NULL) == PAXOS_ENDED && paxos_error_kind() == PAXOS_KIND_FORKED);
        assert(paxos_replica_status(replica, &(paxos_status){0}) == PAXOS_ENDED);
        paxos_replica_close(replica), paxos_node_close(node);
        _exit(0);
    }
    assert(wait(&status) > 0 && status == 0);
}

static int has_fired(void *context, void *count) { return (int)((state *)context)->fired == *(int *)count; }

static void a_service_has_all_of_it(paxos_node *node) {
    state s;
    paxos_service service = service_of(&s);
    paxos_replica *replica = paxos_node_replica(node, &service);
    assert(replica);
    paxos_bytes reply;
    paxos_request_id id = paxos_new_request_id();
    assert(call(replica, &id, "once") == 1 && call(replica, &id, "once") == 1);
    assert(paxos_call_once(replica, &id, "other", 5, LONG, &reply) == PAXOS_ID_REUSED);
    assert(paxos_error_outcome() == PAXOS_OUTCOME_REFUSED);

    progress p = {.last = 1};
    sem_init(&p.done, 0, 0);
    for (int i = 0; i < CALLS; i++) OK(paxos_call_async(replica, NULL, "x", 1, done, &p));
    for (int i = 0; i < CALLS; i++) sem_wait(&p.done);
    assert(p.last == 1 + CALLS);

    paxos_command commands[] = {{"x", 1}, {"x", 1}, {NULL, 1}};
    paxos_answer answers[3];
    assert(paxos_call_many(replica, commands, 3, LONG, answers) == PAXOS_INVALID);
    OK(paxos_call_many(replica, commands, 2, LONG, answers));
    for (int i = 0; i < 2; i++) {
        uint64_t expected = 2 + CALLS + i;
        assert(answers[i].result == PAXOS_OK && memcmp(answers[i].reply.bytes, &expected, 8) == 0);
        paxos_free(answers[i].reply);
    }

    a_child_refuses_what_it_inherits(node, replica);
    UNTIL(call(replica, NULL, "x") && local(replica).now > 0 && digests > 0);
    uint64_t count = call(replica, NULL, "timer");
    UNTIL(local(replica).fired == 1);
    assert(local(replica).refused && labs(local(replica).now / 1000000 - time(NULL)) < 60);

    OK(paxos_replica_wait_ready(replica, LONG));
    OK(paxos_node_wait_leadership(node, 1, LONG));
    OK(paxos_wait_until(replica, LONG, has_fired, &(int){1}));
    assert(paxos_wait_until(replica, 10, has_fired, &(int){2}) == PAXOS_TIMED_OUT);
    assert(paxos_node_wait_leadership(node, 0, 0) == PAXOS_TIMED_OUT);
    assert(paxos_replica_wait_failure(replica, 0) == PAXOS_TIMED_OUT && paxos_node_wait_failure(node, 0) == PAXOS_TIMED_OUT);

    paxos_status status;
    int is_leader;
    OK(paxos_replica_save(replica, LONG));
    UNTIL(paxos_replica_status(replica, &status) == PAXOS_OK && status.is_ready && status.saved.log_id);
    assert(status.leader == 1 && status.applied.log_id && !status.save_failed);
    assert(paxos_node_status(node, &is_leader) == PAXOS_OK && is_leader);
    paxos_replica_close(replica);

    service = service_of(&s);
    assert((replica = paxos_node_replica(node, &service)));
    assert(local(replica).count == count && local(replica).remaining > 900000);
    paxos_replica_close(replica);
    assert(views == 0);
}

static void a_client_and_a_learner_share_the_node(paxos_node *node) {
    paxos_client *client = paxos_node_client(node);
    paxos_learner *learner = paxos_node_learner(node, NULL);
    assert(client && learner && !paxos_node_client(node));
    assert(paxos_submit(client, NULL, 1, NULL) == PAXOS_INVALID);
    UNTIL(paxos_try_submit(client, "last", 4, NULL) == PAXOS_OK);
    OK(paxos_client_finish(client));
    paxos_value value;
    do OK(paxos_receive(learner, LONG, &value));
    while (!paxos_unwrap(&value));
    assert(value.length == 4 && !memcmp(value.bytes, "once", 4));
    do OK(paxos_receive(learner, LONG, &value));
    while (value.length != 4 || memcmp(value.bytes, "last", 4));
    paxos_learner_close(learner);
}

static pthread_t caller_thread, replica_thread;
static int apply_slowly(void *context, const paxos_value *command, paxos_buffer *reply) {
    replica_thread = pthread_self();
    if (command->length == 4 && !memcmp(command->bytes, "slow", 4)) usleep(10000);
    return apply(context, command, reply);
}
static void done_in_its_thread(void *argument, int result, const uint8_t *reply, size_t length) {
    assert(pthread_equal(pthread_self(), replica_thread) || pthread_equal(pthread_self(), caller_thread));
    done(argument, result, reply, length);
}

/* Quick calls give the replica's thread the node's turns, and a slow command makes the node's thread take them back. */
static void a_slow_command_moves_no_callback_to_another_thread(void) {
    state s;
    paxos_service service = service_of(&s);
    service.machine.apply = apply_slowly;
    paxos_node *node = paxos_node_open_text(CONF, 1, "slow");
    paxos_replica *replica = paxos_node_replica(node, &service);
    assert(replica);
    progress p = {0};
    sem_init(&p.done, 0, 0);
    caller_thread = pthread_self();
    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < 50; i++) p.last = call(replica, NULL, "fast");
        for (int i = 0; i < 10; i++) OK(paxos_call_async(replica, NULL, i < 9 ? "fast" : "slow", 4, done_in_its_thread, &p));
        for (int i = 0; i < 10; i++) sem_wait(&p.done);
        assert(p.result == PAXOS_OK && p.last == 60u * (round + 1));
    }
    paxos_replica_close(replica), paxos_node_close(node);
}

static int refusals, depth;
static void call_with_too_much(void *replica, int result, const uint8_t *reply, size_t length) {
    static char command[2 << 20];
    (void)reply, (void)length;
    assert(result != PAXOS_OK && ++depth <= 2);
    if (++refusals < 100) OK(paxos_call_async(replica, NULL, command, sizeof command, call_with_too_much, replica));
    depth--;
}

static void a_chain_of_refused_calls_does_not_recurse(paxos_replica *replica) {
    call_with_too_much(replica, PAXOS_INVALID, NULL, 0);
    assert(refusals == 100);
}

/* A thread of the library that took this signal would end the process. */
static void signals_wait_for_the_program(void) {
    sigset_t set;
    int caught;
    sigemptyset(&set), sigaddset(&set, SIGUSR1);
    assert(!pthread_sigmask(SIG_BLOCK, &set, NULL) && !kill(getpid(), SIGUSR1));
    assert(!sigwait(&set, &caught) && !pthread_sigmask(SIG_UNBLOCK, &set, NULL));
}

static void closing_completes_pending_calls(void) {
    FILE *file = fopen("silent.conf", "w");
    assert(file && fputs(CONF, file) >= 0 && fclose(file) == 0);
    state s;
    paxos_service service = service_of(&s);
    paxos_replica *replica = paxos_replica_open_service("silent.conf", 2, "alone", &service);
    progress p = {0};
    sem_init(&p.done, 0, 0);
    paxos_answer answer;
    assert(paxos_call_many(replica, &(paxos_command){"x", 1}, 1, 0, &answer) == PAXOS_TIMED_OUT);
    assert(answer.result == PAXOS_TIMED_OUT && answer.outcome == PAXOS_OUTCOME_NOT_SUBMITTED && !answer.reply.bytes);
    a_chain_of_refused_calls_does_not_recurse(replica);
    signals_wait_for_the_program();
    paxos_pending *pending;
    OK(paxos_call_start(replica, NULL, "x", 1, done, &p, &pending));
    paxos_pending_close(pending);
    assert(sem_trywait(&p.done) == 0 && p.result == PAXOS_TIMED_OUT && p.outcome == PAXOS_OUTCOME_NOT_SUBMITTED);
    OK(paxos_call_async(replica, NULL, "x", 1, done, &p));
    OK(paxos_replica_stop(replica));
    assert(paxos_replica_wait_failure(replica, LONG) == PAXOS_ENDED && paxos_error_kind() == PAXOS_KIND_CLOSED);
    paxos_replica_close(replica);
    assert(sem_trywait(&p.done) == 0 && p.result == PAXOS_ENDED);
    assert(p.kind == PAXOS_KIND_CLOSED && p.outcome == PAXOS_OUTCOME_NOT_SUBMITTED);
}

static atomic_int committed, commit_result;
static int commit(void *context) {
    has_the_mask_of_the_program();
    if (commit_result == 0) committed = (int)((state *)context)->count;
    return commit_result;
}

static void replies_wait_for_the_end_of_their_batch(void) {
    state s = {0};
    paxos_service service = {.size = sizeof service, .machine = {.context = &s, .apply = apply}, .on_batch_end = commit};
    paxos_node *node = paxos_node_open_text(CONF, 1, "batches");
    paxos_replica *replica = paxos_node_replica(node, &service);
    for (int i = 1; i <= 20; i++) assert(call(replica, NULL, "x") == (uint64_t)i && committed == i);
    commit_result = 5;
    paxos_bytes reply;
    assert(paxos_call(replica, "x", 1, LONG, &reply) == PAXOS_ENDED && strstr(paxos_error(), "`on_batch_end`: it has returned 5"));
    paxos_replica_close(replica);
    s = (state){0}, service.size = offsetof(paxos_service, on_batch_end);
    assert(!paxos_node_replica(node, &service) && strstr(paxos_error(), "compile"));
    paxos_node_close(node);
}

static void a_signal_that_is_blocked_after_opening_waits_under_load(void) {
    state s = {0};
    paxos_service service = {.size = sizeof service, .machine = {.context = &s, .apply = apply}};
    paxos_node *node = paxos_node_open_text(CONF, 1, "signals");
    paxos_replica *replica = paxos_node_replica(node, &service);
    sigset_t set;
    int caught;
    sigemptyset(&set), sigaddset(&set, SIGUSR1);
    assert(replica && !pthread_sigmask(SIG_BLOCK, &set, NULL));
    for (time_t end = time(NULL) + 2; time(NULL) < end;) call(replica, NULL, "x");
    assert(!kill(getpid(), SIGUSR1));
    for (int i = 0; i < CALLS; i++) call(replica, NULL, "x");
    assert(!sigwait(&set, &caught) && !pthread_sigmask(SIG_UNBLOCK, &set, NULL));
    paxos_replica_close(replica), paxos_node_close(node);
}

static void a_new_node_joins(void) {
    paxos_member_list list;
    paxos_node *first = paxos_node_open_text("acceptors unicast 1=127.0.0.1:7300\nproposers unicast 1=127.0.0.1:7301\n"
        "clients unicast\nlearners unicast\nheartbeat 20ms\nsuspect 500ms\ncluster members\nkeep 16MiB\ncache 4MiB\n", 1, "first");
    paxos_members *members = paxos_node_members(first);
    assert(members && !paxos_members_open("missing.conf"));
    assert(paxos_members_remove(members, 1, LONG, &list) == PAXOS_UNSUPPORTED);
    assert(paxos_members_replace(members, 1, "no host", LONG, &list) == PAXOS_CONFIGURATION);
    OK(paxos_members_add(members, "127.0.0.1:7302", LONG, &list));
    assert(list.count == 2 && list.id == 2 && !list.nodes[1].votes && !strcmp(list.nodes[1].address, "127.0.0.1:7302"));
    paxos_node *second = paxos_node_join(list.seed, 2, "second", NULL, LONG);
    assert(second);
    UNTIL(paxos_members_list(members, LONG, &list) == PAXOS_OK && list.nodes[1].votes);
    OK(paxos_members_lead(members, 2, LONG, &list));
    assert(list.leader == 2);
    signals_wait_for_the_program();
    paxos_members_close(members), paxos_node_close(second), paxos_node_close(first);
}

static void busy_handles_spin(void) {
    FILE *file = fopen("spin.conf", "w");
    assert(file && fputs(CONF, file) >= 0 && !fclose(file));
    state s;
    paxos_service service = service_of(&s);
    paxos_node *node = paxos_node_open("spin.conf", 1, "spin");
    paxos_client *client = paxos_client_open("spin.conf", 2);
    paxos_learner *learner = paxos_learner_open("spin.conf", 2, NULL);
    assert(paxos_node_set_spin(node, 1001) == PAXOS_CONFIGURATION && strstr(paxos_error(), "up to 1ms"));
    OK(paxos_node_set_spin(node, 250));
    OK(paxos_client_set_spin(client, 250));
    OK(paxos_learner_set_spin(learner, 250));
    for (time_t begun = time(NULL); spins < 3;) {
        paxos_value value;
        OK(paxos_submit(client, "x", 1, NULL));
        OK(paxos_receive(learner, LONG, &value));
        assert(time(NULL) < begun + LONG / 1000);
    }
    paxos_learner_close(learner), paxos_client_close(client);
    paxos_replica *replica = paxos_node_replica(node, &service);
    assert(paxos_replica_set_spin(replica, 1001) == PAXOS_CONFIGURATION);
    OK(paxos_replica_set_spin(replica, 0));
    paxos_replica_close(replica), paxos_node_close(node);
}

static paxos_node *open_with_a_file(const char *name, const char *settings) {
    FILE *file = fopen("paxos.conf", "w");
    assert(file && fprintf(file, "%s%s", CONF, settings) > 0 && !fclose(file));
    return paxos_node_open("paxos.conf", 1, name);
}

static void clients_resume_and_learners_begin_anywhere(void) {
    static char big[MIB + 1];
    paxos_node *node = open_with_a_file("guests", "keep 16MiB\nmtu 9000\n");
    paxos_client *client = paxos_client_open_auto("paxos.conf");
    paxos_learner *learner = paxos_learner_open_with("paxos.conf", 0, NULL, PAXOS_AUTO_ID | PAXOS_OLDEST | PAXOS_PASSIVE);
    uint64_t count, ticket;
    paxos_value first, value;
    assert(paxos_resume_after(client, LONG, &count) == PAXOS_CONFIGURATION);
    assert(paxos_submit(client, big, MIB + 1, NULL) == PAXOS_TOO_LONG);
    OK(paxos_submit(client, "first", 5, NULL));
    OK(paxos_receive(learner, LONG, &first));
    assert(IS(first, "first") && first.client == paxos_client_id(client));
    OK(paxos_client_reload_keys(client) || paxos_learner_reload_keys(learner) || paxos_node_reload_keys(node));
    paxos_learner_close(learner), paxos_client_close(client);

    for (uint64_t before = 0; before < 2; before++) {
        client = paxos_client_open("paxos.conf", 2);
        assert(paxos_resume_after(client, LONG, &count) == PAXOS_OK && count == before);
        OK(paxos_submit(client, "second", 6, NULL));
        OK(paxos_client_finish(client));
    }
    learner = paxos_learner_open("paxos.conf", 2, &first.position);
    assert(paxos_receive(learner, LONG, &value) == PAXOS_OK && IS(value, "second") && paxos_learner_fd(learner) >= 0);
    paxos_learner_close(learner);
    learner = paxos_learner_open("paxos.conf", 3, &(paxos_position){.log_id = first.position.log_id == 1 ? 2 : 1});
    assert(paxos_receive(learner, LONG, &value) == PAXOS_ENDED && paxos_error_kind() == PAXOS_KIND_OTHER_ORDER);
    paxos_learner_close(learner);

    client = paxos_node_client(node);
    for (int id = 10, result = PAXOS_OK; result != PAXOS_TRIMMED; id++) {
        assert(result == PAXOS_OK && id < 110);
        for (int i = 0; i < 8; i++) OK(paxos_submit(client, big, MIB, &ticket));
        OK(paxos_wait(client, ticket, LONG));
        learner = paxos_learner_open_with("paxos.conf", id, NULL, PAXOS_PASSIVE);
        result = paxos_receive(learner, LONG, &value);
        paxos_learner_close(learner);
    }
    assert(paxos_error_kind() == PAXOS_KIND_TRIMMED);
    learner = paxos_learner_open_oldest("paxos.conf", 4);
    assert(paxos_receive(learner, LONG, &value) == PAXOS_OK && value.position.instance > first.position.instance);
    paxos_learner_close(learner), paxos_client_close(client), paxos_node_close(node);
}

/* It keeps its position and the library's records itself. */
typedef struct { state counts; uint32_t version; paxos_position last; size_t length; uint8_t records[1 << 16]; } database;

static int apply_unless_broken(void *context, const paxos_value *command, paxos_buffer *reply) {
    return IS(*command, "break") || apply(context, command, reply);
}
static int stored_position(void *context, paxos_position *last) { return *last = ((database *)context)->last, !last->log_id; }
static void set_version(void *context, uint32_t version) { ((database *)context)->version = version; }
static int on_upgrade(void *context, uint32_t version) { return ((state *)context)->count += 10 * version, 0; }
static int store_record(void *context, const paxos_position *last, const uint8_t *record, size_t length, int replaces) {
    database *d = context;
    if (replaces) d->length = 0;
    memcpy(d->records + d->length, record, length);
    d->length += length, d->last = *last;
    return 0;
}
static int load_records(void *context, paxos_buffer *records) {
    return paxos_append(records, ((database *)context)->records, ((database *)context)->length), 0;
}

static void a_database_gets_its_version_and_its_request_ids_back(void) {
    static database d;
    paxos_service service = {
        .size = sizeof service,
        .machine = {.context = &d, .apply = apply_unless_broken, .position = stored_position},
        .service_name = "database",
        .lowest_version = 1,
        .highest_version = 2,
        .set_version = set_version,
        .on_upgrade = on_upgrade,
        .store_record = store_record,
        .load_records = load_records,
    };
    paxos_node *node = paxos_node_open_text(CONF, 1, "database");
    paxos_replica *replica = paxos_node_replica(node, &service);
    paxos_request_id id;
    OK(paxos_request_id_from_key("abc", 3, &id));
    assert(id.client == 0xba7816bf8f01cfea && id.sequence == 0x414140de5dae2223 && call(replica, &id, "add") == 1);
    OK(paxos_replica_upgrade(replica, 2, LONG));
    OK(paxos_replica_reload_keys(replica));
    paxos_replica_close(replica);
    d.version = 0;
    replica = paxos_node_replica(node, &service);
    assert(call(replica, &id, "add") == 1 && call(replica, NULL, "add") == 22 && d.version == 2);
    paxos_bytes reply;
    paxos_position failed, before = d.last;
    assert(paxos_call(replica, "break", 5, LONG, &reply) == PAXOS_ENDED && paxos_error_kind() == PAXOS_KIND_STATE_MACHINE);
    assert(paxos_error_position(&failed) && failed.log_id == before.log_id && failed.instance > before.instance);
    paxos_replica_close(replica), paxos_node_close(node);
}

static sem_t resume;
static int apply_after_a_pause(void *context, const paxos_value *command, paxos_buffer *reply) {
    if (IS(*command, "pause")) sem_wait(&resume);
    return apply(context, command, reply);
}
static int fail_to_write(void *view, paxos_writer *to) { return (void)view, (void)to, 1; }
static void call_within(void *context, void *replica) {
    assert(context && paxos_call(replica, "x", 1, LONG, &(paxos_bytes){0}) == PAXOS_REENTRANT);
}

static void failed_calls_and_saves_say_what_happened(void) {
    state s;
    paxos_service service = service_of(&s);
    service.machine.apply = apply_after_a_pause, service.write_view = fail_to_write;
    sem_init(&resume, 0, 0);
    paxos_node *node = open_with_a_file("failures", "");
    paxos_replica *replica = paxos_replica_open_service("paxos.conf", 2, "unsaved", &service);
    assert(!paxos_replica_open("paxos.conf", 3, "unsaved", service.machine) && paxos_error_kind() == PAXOS_KIND_STORAGE);
    assert(call(replica, NULL, "x") == 1);
    OK(paxos_read(replica, LONG, call_within, replica));
    paxos_bytes reply;
    UNTIL(paxos_call(replica, "pause", 5, 100, &reply) == PAXOS_TIMED_OUT && paxos_error_outcome() == PAXOS_OUTCOME_UNKNOWN);
    sem_post(&resume);
    assert(call(replica, NULL, "x") == 3 && paxos_replica_save(replica, LONG) == PAXOS_NOT_SAVED);
    paxos_status status;
    UNTIL(paxos_replica_status(replica, &status) == PAXOS_OK && status.save_failed);
    assert(status.agreement == PAXOS_AGREEMENT_UNCHECKED && paxos_replica_stop(replica) == PAXOS_NOT_SAVED);
    paxos_replica_close(replica), paxos_node_close(node);
}

int main(void) {
    paxos_set_logger(PAXOS_LOG_INFO, note, &messages);
    paxos_node *node = paxos_node_open_text(CONF, 1, "node");
    if (!node) OK(paxos_error_number());
    wrong_arguments_are_errors(node);
    a_service_has_all_of_it(node);
    a_client_and_a_learner_share_the_node(node);
    paxos_node_close(node);
    a_slow_command_moves_no_callback_to_another_thread();
    closing_completes_pending_calls();
    replies_wait_for_the_end_of_their_batch();
    a_signal_that_is_blocked_after_opening_waits_under_load();
    a_new_node_joins();
    busy_handles_spin();
    clients_resume_and_learners_begin_anywhere();
    a_database_gets_its_version_and_its_request_ids_back();
    failed_calls_and_saves_say_what_happened();
    paxos_set_logger(0, NULL, NULL);
    assert(messages > 0);
    return puts("whole_api.c: ok"), 0;
}
