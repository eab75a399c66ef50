/* Uses what paxos.h has gained in release 0.4.0. Never adapt it to a change.

   It runs its own nodes, so it needs a network of its own, and a directory with only the key file
   `keys`. */
#define _DEFAULT_SOURCE
#undef NDEBUG
#include <assert.h>
#include <paxos.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define OK(call)                                                       \
    do {                                                               \
        if ((call) != PAXOS_OK) {                                      \
            fprintf(stderr, "line %d: %s\n", __LINE__, paxos_error()); \
            exit(1);                                                   \
        }                                                              \
    } while (0)
#define OPENED(handle) OK((handle) ? PAXOS_OK : -1)
#define UNTIL(condition) for (int tries = 0; !(condition); usleep(10000)) assert(++tries < LONG / 10)
#define IS(value, text) ((value).length == strlen(text) && !memcmp((value).bytes, text, strlen(text)))

enum { LONG = 120000 };

_Static_assert(PAXOS_AUTO_ID == 1 && PAXOS_OLDEST == 2 && PAXOS_PASSIVE == 4 && PAXOS_OVERLOADED == 13 &&
                   PAXOS_MEMBERS_MAX == 15 && PAXOS_ADDRESS_SIZE == 272,
               "constants");
/* Callers allocate these, so they cannot grow. */
_Static_assert(sizeof(paxos_command) == 2 * sizeof(void *) && sizeof(paxos_answer) == 8 + sizeof(paxos_bytes) &&
                   sizeof(paxos_member) == 280 && sizeof(paxos_member_list) == sizeof(size_t) + 16 * 280,
               "sizes");

typedef struct {
    uint32_t count, version;
    int has_position;
    paxos_position last;
    size_t length;
    uint8_t records[1 << 16];
} database;

static int apply(void *context, const paxos_value *command, paxos_buffer *reply) {
    database *d = context;
    char text[32];
    paxos_append(reply, text, sprintf(text, "%u at %u", ++d->count, d->version));
    return !IS(*command, "add");
}

static int position(void *context, paxos_position *last) {
    database *d = context;
    *last = d->last;
    return !d->has_position;
}

static void set_version(void *context, uint32_t version) { ((database *)context)->version = version; }

static int on_upgrade(void *context, uint32_t version) {
    ((database *)context)->count += 10 * version;
    return 0;
}

static int store_record(void *context, const paxos_position *last, const uint8_t *record, size_t length,
                        int replaces) {
    database *d = context;
    if (replaces) d->length = 0;
    assert(d->length + length <= sizeof d->records);
    memcpy(d->records + d->length, record, length);
    d->length += length, d->last = *last, d->has_position = 1;
    return 0;
}

static int load_records(void *context, paxos_buffer *records) {
    database *d = context;
    paxos_append(records, d->records, d->length);
    return 0;
}

static int has_count(void *context, void *count) { return ((database *)context)->count == *(uint32_t *)count; }

static void done(void *is_done, int result, const uint8_t *reply, size_t length) {
    assert(result == PAXOS_OK && length == 6 && !memcmp(reply, "1 at 1", 6));
    *(atomic_int *)is_done = 1;
}

/* Starts a cluster of one node, which paxos.conf then describes. */
static paxos_node *cluster(const char *name, int port) {
    FILE *file = fopen("paxos.conf", "w");
    fprintf(file, "acceptors unicast 1=127.0.0.1:%d\nproposers unicast 1=127.0.0.1:%d\n", port, port + 1);
    fprintf(file, "clients unicast\nlearners unicast\nheartbeat 100ms\nsuspect 2s\nkey keys\ncluster %s\n", name);
    fclose(file);
    paxos_node *node = paxos_node_open("paxos.conf", 1, name);
    OPENED(node);
    OK(paxos_node_wait_leadership(node, 1, LONG));
    return node;
}

static void call_with_a_key(paxos_replica *replica) {
    paxos_request_id id;
    paxos_pending *pending;
    atomic_int is_done = 0;
    OK(paxos_request_id_from_key("abc", 3, &id));
    assert(id.client == 0xba7816bf8f01cfea && id.sequence == 0x414140de5dae2223);
    OK(paxos_call_start(replica, &id, "add", 3, done, &is_done, &pending));
    UNTIL(is_done);
    paxos_pending_close(pending);
}

static void a_database_with_versions(void) {
    static database d;
    paxos_service service = {
        .size = sizeof service,
        .machine = {.context = &d, .apply = apply, .position = position},
        .service_name = "database",
        .lowest_version = 1,
        .highest_version = 2,
        .set_version = set_version,
        .on_upgrade = on_upgrade,
        .store_record = store_record,
        .load_records = load_records,
    };
    paxos_node *node = cluster("database", 7100);
    paxos_replica *replica = paxos_node_replica(node, &service);
    OPENED(replica);
    OK(paxos_replica_wait_ready(replica, LONG));
    call_with_a_key(replica);
    OK(paxos_replica_upgrade(replica, 2, LONG));
    OK(paxos_wait_until(replica, LONG, has_count, &(uint32_t){21}));
    assert(paxos_wait_until(replica, 10, has_count, &(uint32_t){0}) == PAXOS_TIMED_OUT);
    assert(paxos_replica_wait_failure(replica, 0) == PAXOS_TIMED_OUT);
    OK(paxos_replica_stop(replica));
    assert(paxos_replica_wait_failure(replica, LONG) == PAXOS_ENDED);
    paxos_replica_close(replica);

    d.version = 0;
    OPENED(replica = paxos_node_replica(node, &service));
    call_with_a_key(replica);
    paxos_command commands[] = {{"add", 3}, {.bytes = "add", .length = 3}};
    paxos_answer answers[2];
    OK(paxos_call_many(replica, commands, 2, LONG, answers));
    assert(IS(answers[0].reply, "22 at 2") && IS(answers[1].reply, "23 at 2"));
    assert(answers[1].result == PAXOS_OK && answers[1].outcome == 0);
    paxos_free(answers[0].reply);
    paxos_free(answers[1].reply);
    paxos_status status;
    OK(paxos_replica_status(replica, &status));
    assert(!status.is_stuck && !status.transfers_fail);
    paxos_replica_close(replica);
    paxos_node_close(node);
}

static void free_ids_and_passive_learners(void) {
    paxos_node *node = cluster("guests", 7200);
    paxos_client *client = paxos_client_open_auto("paxos.conf");
    OPENED(client);
    OK(paxos_submit(client, "first", 5, NULL));
    uint32_t flags = PAXOS_AUTO_ID | PAXOS_OLDEST | PAXOS_PASSIVE;
    paxos_learner *learner = paxos_learner_open_with("paxos.conf", 0, NULL, flags);
    OPENED(learner);
    paxos_value value;
    OK(paxos_receive(learner, LONG, &value));
    assert(IS(value, "first") && value.client == paxos_client_id(client));
    paxos_learner_close(learner);
    paxos_client_close(client);
    paxos_node_close(node);
}

static void members_change(void) {
    paxos_node *first = cluster("members", 7300);
    paxos_members *own = paxos_node_members(first), *members = paxos_members_open("paxos.conf");
    OPENED(own && members);
    paxos_member_list list;
    assert(paxos_members_remove(own, 1, LONG, &list) == PAXOS_UNSUPPORTED);
    assert(paxos_members_replace(own, 1, "no host", LONG, &list) == PAXOS_CONFIGURATION);
    paxos_members_close(own);
    OK(paxos_members_add(members, "127.0.0.1:7302", LONG, &list));
    const paxos_member *added = &list.nodes[1];
    assert(list.count == 2 && list.id == 2 && added->id == 2 && !added->votes);
    assert(!strcmp(added->address, "127.0.0.1:7302"));
    paxos_node *second = paxos_node_join(list.seed, 2, "joined", "keys", LONG);
    OPENED(second);
    UNTIL(paxos_members_list(members, LONG, &list) == PAXOS_OK && added->votes);
    OK(paxos_members_lead(members, 2, LONG, &list));
    assert(list.leader == 2 && paxos_node_wait_failure(first, 0) == PAXOS_TIMED_OUT);
    OK(paxos_members_remove(members, 1, LONG, &list));
    assert(paxos_node_wait_failure(first, LONG) == PAXOS_CONFIGURATION);
    paxos_members_close(members);
    paxos_node_close(first);
    paxos_node_close(second);
}

int main(void) {
    a_database_with_versions();
    free_ids_and_passive_learners();
    members_change();
    puts("ok: C");
    return 0;
}
