/* A counter that has the same value on every node: ./counter ID paxos.conf
   cc counter.c $(pkg-config --cflags --libs paxos) -o counter */

#include <paxos.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Commands and snapshots are JSON, as those of the counters in Rust and Python. */
static const char COUNT[] = "\"count\"";

static int snapshot(void *counter, paxos_buffer *copy) {
    char text[64];
    paxos_append(copy, text, sprintf(text, "{\"value\":%ld}", *(long *)counter));
    return 0;
}

static int restore(void *counter, const uint8_t *copy, size_t length) {
    char text[64] = "";
    if (length >= sizeof text) return 1;
    memcpy(text, copy, length);
    return sscanf(text, "{\"value\":%ld}", (long *)counter) != 1;
}

static int apply(void *counter, const paxos_value *command, paxos_buffer *reply) {
    char text[32];
    *(long *)counter += command->length == 7 && memcmp(command->bytes, COUNT, 7) == 0;
    paxos_append(reply, text, sprintf(text, "%ld", *(long *)counter));
    return 0;
}

int main(int count, char **arguments) {
    if (count != 3) return fprintf(stderr, "usage: counter ID paxos.conf\n"), 2;
    long counter = 0;
    char directory[32];
    snprintf(directory, sizeof directory, "data-%s", arguments[1]);
    paxos_service service = {
        .size = sizeof service,
        .machine = {.context = &counter, .apply = apply, .snapshot = snapshot, .restore = restore},
    };
    paxos_node *node = paxos_node_open(arguments[2], atoi(arguments[1]), directory);
    paxos_replica *replica = node ? paxos_node_replica(node, &service) : NULL;
    paxos_bytes reply;
    while (replica && paxos_call(replica, COUNT, 7, -1, &reply) == PAXOS_OK) {
        printf("%.*s\n", (int)reply.length, (const char *)reply.bytes);
        fflush(stdout);
        paxos_free(reply);
        sleep(1);
    }
    return fprintf(stderr, "%s\n", paxos_error()), 1;
}
