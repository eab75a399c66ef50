/* Uses what paxos.h has gained in release 0.7.0. Never adapt it to a change.

   It runs the only node of paxos.conf. */
#undef NDEBUG
#include <assert.h>
#include <paxos.h>
#include <stdatomic.h>
#include <stdio.h>

enum { LONG = 120000 };

typedef struct {
    int count;
    paxos_position last;
} rows;

/* Counts its commands. Only `disk` outlives a replica. */
typedef struct {
    rows transaction, disk;
    atomic_int committed;
    int is_full;
} database;

static int apply(void *context, const paxos_value *command, paxos_buffer *reply) {
    database *d = context;
    d->transaction = (rows){d->transaction.count + 1, command->position};
    paxos_append(reply, "done", 4);
    return 0;
}

static int position(void *context, paxos_position *last) {
    database *d = context;
    *last = d->transaction.last;
    return d->transaction.count == 0;
}

static int commit(void *context) {
    database *d = context;
    if (d->is_full && d->transaction.count != d->disk.count) return 1;
    d->disk = d->transaction, d->committed = d->disk.count;
    return 0;
}

/* Opens a replica for one call, which must have this result and find so many commands committed. */
static void call(paxos_node *node, database *d, int result, int committed) {
    paxos_service service = {
        .size = sizeof service,
        .machine = {.context = d, .apply = apply, .position = position},
        .on_batch_end = commit,
    };
    d->transaction = d->disk;
    paxos_replica *replica = paxos_node_replica(node, &service);
    assert(replica);
    paxos_bytes reply;
    assert(paxos_call(replica, "add", 3, LONG, &reply) == result && d->committed == committed);
    if (result == PAXOS_OK) paxos_free(reply);
    paxos_replica_close(replica);
}

int main(void) {
    static database d;
    paxos_node *node = paxos_node_open("paxos.conf", 1, "data-1");
    assert(node);
    call(node, &d, PAXOS_OK, 1);
    d.is_full = 1;
    call(node, &d, PAXOS_ENDED, 1);
    d.is_full = 0;
    call(node, &d, PAXOS_OK, 3);
    paxos_node_close(node);
    puts("ok: C");
    return 0;
}
