/* counter CONF ID DIRECTORY CALLS BYTES: a replica that counts its own commands. It makes CALLS calls
   of BYTES bytes, prints each reply, and ends when its input does. It works with every released
   library. */
#include <paxos.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int id;

static int apply(void *count, const paxos_value *command, paxos_buffer *reply) {
    char text[32];
    if (command->client == id) paxos_append(reply, text, sprintf(text, "%ld", ++*(long *)count));
    return 0;
}

static int snapshot(void *count, paxos_buffer *copy) {
    paxos_append(copy, count, sizeof(long));
    return 0;
}

static int restore(void *count, const uint8_t *copy, size_t length) {
    if (length != sizeof(long)) return 1;
    memcpy(count, copy, length);
    puts("restored");
    return 0;
}

int main(int argc, char **argv) {
    if (argc != 6) return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    id = atoi(argv[2]);
    long count = 0;
    size_t length = atol(argv[5]);
    char *command = memset(malloc(length), 'c', length);
    paxos_machine machine = {.context = &count, .apply = apply, .snapshot = snapshot, .restore = restore};
    paxos_replica *replica = paxos_replica_open(argv[1], id, argv[3], machine);
    for (long calls = atol(argv[4]); calls > 0; calls--) {
        paxos_bytes reply;
        if (!replica || paxos_call(replica, command, length, 60000, &reply) != PAXOS_OK) {
            fprintf(stderr, "%s\n", paxos_error());
            return 1;
        }
        printf("%.*s\n", (int)reply.length, (const char *)reply.bytes);
        paxos_free(reply);
        usleep(20000);
    }
    while (getchar() != EOF) {}
    paxos_replica_close(replica);
    free(command);
    return 0;
}
