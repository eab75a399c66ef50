/* A counter that has the same value on every node: ./counter ID paxos.conf
   cc -pthread counter.c $(pkg-config --cflags --libs paxos) -o counter */

#include <paxos.h>
#include <pthread.h>
#include <signal.h>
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

static sigset_t signals;

/* Stopping saves the state, and ends a call that waits. */
static void *stop_at_signal(void *replica) {
    int number;
    sigwait(&signals, &number);
    paxos_replica_stop(replica);
    return NULL;
}

int main(int count, char **arguments) {
    if (count != 3) return fprintf(stderr, "usage: counter ID paxos.conf\n"), 2;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    long counter = 0;
    char directory[32];
    snprintf(directory, sizeof directory, "data-%s", arguments[1]);
    paxos_service service = {
        .size = sizeof service,
        .machine = {.context = &counter, .apply = apply, .snapshot = snapshot, .restore = restore},
    };
    paxos_node *node = paxos_node_open(arguments[2], atoi(arguments[1]), directory);
    paxos_replica *replica = node ? paxos_node_replica(node, &service) : NULL;
    if (!replica) return fprintf(stderr, "%s\n", paxos_error()), 1;
    pthread_t stopper;
    pthread_create(&stopper, NULL, stop_at_signal, replica);
    paxos_bytes reply;
    while (paxos_call(replica, COUNT, 7, -1, &reply) == PAXOS_OK) {
        printf("%.*s\n", (int)reply.length, (const char *)reply.bytes);
        fflush(stdout);
        paxos_free(reply);
        sleep(1);
    }
    if (paxos_error_kind() != PAXOS_KIND_CLOSED) return fprintf(stderr, "%s\n", paxos_error()), 1;
    pthread_join(stopper, NULL);
    paxos_replica_close(replica);
    paxos_node_close(node);
    return 0;
}
