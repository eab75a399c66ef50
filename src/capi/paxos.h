/* Total-order broadcast. See docs/program/embedding.md. Made by cbindgen. */

#ifndef PAXOS_H
#define PAXOS_H

#include <stddef.h>
#include <stdint.h>

// It worked.
#define PAXOS_OK 0

// It did not happen in the given time. It still may.
#define PAXOS_TIMED_OUT 1

// The value has more than 1 MiB. It was not submitted.
#define PAXOS_TOO_LONG 2

// The acceptors no longer keep what is needed next.
#define PAXOS_TRIMMED 3

// The configuration is wrong.
#define PAXOS_CONFIGURATION 4

// The client, learner or replica has ended.
#define PAXOS_ENDED 5

// The replica was used from within its own `apply` or read.
#define PAXOS_REENTRANT 6

// The replica could not save its state.
#define PAXOS_NOT_SAVED 7

// The command never left this process. It is safe to retry.
#define PAXOS_OUTCOME_NOT_SUBMITTED 1

// The command may be applied, now or later.
#define PAXOS_OUTCOME_UNKNOWN 2

// The command is applied, but its reply is lost.
#define PAXOS_OUTCOME_APPLIED 3

// The program closed it.
#define PAXOS_KIND_CLOSED 1

// The configuration or the key file is wrong.
#define PAXOS_KIND_CONFIGURATION 2

// Another process has the same id.
#define PAXOS_KIND_DUPLICATE_ID 3

// The cluster ended the client's session.
#define PAXOS_KIND_SESSION_ENDED 4

// The cluster no longer has the values that come next.
#define PAXOS_KIND_TRIMMED 5

// The cluster has another log, or the stored position is not part of its order.
#define PAXOS_KIND_OTHER_ORDER 6

// The state machine failed.
#define PAXOS_KIND_STATE_MACHINE 7

// The replica's directory or its snapshot cannot be used.
#define PAXOS_KIND_STORAGE 8

// The operating system refused something.
#define PAXOS_KIND_SYSTEM 9

// Processes contradict each other, or the library has a bug.
#define PAXOS_KIND_INTERNAL 10

// Bytes that a function of a state machine appends to.
typedef struct paxos_buffer paxos_buffer;

// Submits values. Threads can share it.
typedef struct paxos_client paxos_client;

// Gets all values in their order. One thread at a time can use it.
typedef struct paxos_learner paxos_learner;

// A state machine that applies all commands. Threads can share it.
typedef struct paxos_replica paxos_replica;

// The place of a value in the order, the same for all learners.
typedef struct paxos_position {
  // The log that the acceptors keep; 0: any.
  uint32_t log_id;
  // How many values end in the instance before this one.
  uint32_t index;
  // The instance in which the value ends.
  uint64_t instance;
} paxos_position;

// A value that is decided.
typedef struct paxos_value {
  // As they were submitted.
  const uint8_t *bytes;
  // How many there are.
  size_t length;
  // Its place in the order.
  struct paxos_position position;
  // The number of the client's session.
  uint64_t session;
  // How many values of the client come before it.
  uint64_t sequence;
  // The id of the client.
  uint16_t client;
} paxos_value;

// What a replica does with commands. It calls these functions one at a time, from a thread of its own.
// All but `apply` may be null.
typedef struct paxos_machine {
  // What the functions get first.
  void *context;
  // Applies the next command. What it appends to `reply` is what `paxos_call` returns. Returns 0, or
  // anything else to end the replica.
  int (*apply)(void *context, const struct paxos_value *command, struct paxos_buffer *reply);
  // Appends a copy of the state. Returns 0, or anything else if there is none.
  int (*snapshot)(void *context, struct paxos_buffer *copy);
  // Puts such a copy in the place of the state. Returns 0, or anything else if it is none.
  int (*restore)(void *context, const uint8_t *copy, size_t length);
  // Tells the position of the last command that the state holds, if it is kept with the state.
  // Returns 0, or anything else if no command was applied.
  int (*position)(void *context, struct paxos_position *last);
} paxos_machine;

// Bytes that belong to the caller.
typedef struct paxos_bytes {
  // The first one.
  uint8_t *bytes;
  // How many there are.
  size_t length;
} paxos_bytes;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Starts a client. Returns null after an error.
struct paxos_client *paxos_client_open(const char *conf, uint16_t id);

// Submits a value. Waits while too many are on the way. `ticket` may be null.
int paxos_submit(const struct paxos_client *client,
                 const void *value,
                 size_t length,
                 uint64_t *ticket);

// Waits until a value is decided, and so are all before it. A negative timeout never ends.
int paxos_wait(const struct paxos_client *client, uint64_t ticket, int64_t timeout_ms);

// Tells how many values of earlier clients with this id are in the order.
int paxos_resume_after(const struct paxos_client *client, int64_t timeout_ms, uint64_t *values);

// Waits until all submitted values are decided, and frees the client.
int paxos_client_finish(struct paxos_client *client);

// Ends the client at once, and frees it. Null is ignored.
void paxos_client_close(struct paxos_client *client);

// Starts a learner behind this position, or with the first value if `after` is null. Returns null after
// an error.
struct paxos_learner *paxos_learner_open(const char *conf,
                                         uint16_t id,
                                         const struct paxos_position *after);

// Starts a learner that gets all values that the acceptors still keep. Returns null after an error.
struct paxos_learner *paxos_learner_open_oldest(const char *conf, uint16_t id);

// Waits for the next value. Its bytes stay valid until the next call with this learner. A negative
// timeout never ends.
int paxos_receive(struct paxos_learner *learner, int64_t timeout_ms, struct paxos_value *value);

// A descriptor for poll(2) and its like. When it is readable, and every 100 ms at the latest, call
// `paxos_receive` with the timeout 0 until nothing comes.
int paxos_learner_fd(const struct paxos_learner *learner);

// Ends the learner, and frees it. Null is ignored.
void paxos_learner_close(struct paxos_learner *learner);

// Starts a replica, which keeps its snapshot in this directory. Returns null after an error.
struct paxos_replica *paxos_replica_open(const char *conf,
                                         uint16_t id,
                                         const char *directory,
                                         struct paxos_machine machine);

// Submits a command, and waits for the reply of this replica's `apply`. Free it with `paxos_free`. A
// negative timeout never ends.
int paxos_call(const struct paxos_replica *replica,
               const void *command,
               size_t length,
               int64_t timeout_ms,
               struct paxos_bytes *reply);

// Frees a reply.
void paxos_free(struct paxos_bytes reply);

// Calls `look` with the context of the state machine and `argument`, while no command is applied. The
// state then holds everything that any replica had replied before. A negative timeout never ends.
int paxos_read(const struct paxos_replica *replica,
               int64_t timeout_ms,
               void (*look)(void *context, void *argument),
               void *argument);

// Makes everything durable that the replica has applied. A negative timeout never ends.
int paxos_replica_save(const struct paxos_replica *replica, int64_t timeout_ms);

// Saves the state and ends the replica, without freeing it. Calls in other threads fail. Returns
// `PAXOS_NOT_SAVED` if the save failed.
int paxos_replica_stop(const struct paxos_replica *replica);

// Stops the replica, which may call `snapshot` and `position`, and frees it. Null is ignored.
void paxos_replica_close(struct paxos_replica *replica);

// Appends bytes.
void paxos_append(struct paxos_buffer *buffer, const void *bytes, size_t length);

// The last error in this thread, from `PAXOS_TIMED_OUT` to `PAXOS_NOT_SAVED`.
int paxos_error_number(void);

// A sentence about the last error in this thread. It stays valid until the next one.
const char *paxos_error(void);

// After `paxos_call` has failed: a `PAXOS_OUTCOME_` number. After other errors 0.
int paxos_error_outcome(void);

// A `PAXOS_KIND_` number if the last error ended a client, learner or replica. Otherwise 0.
int paxos_error_kind(void);

// If the last error came from a failed `apply`, stores the position of that command and returns 1.
// Otherwise returns 0.
int paxos_error_position(struct paxos_position *position);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* PAXOS_H */
