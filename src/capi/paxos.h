/* Total-order broadcast. See docs/program/bytes.md. Made by cbindgen.

   Functions return PAXOS_OK or the number of an error, unless they say otherwise. A negative timeout
   never ends. Pointers may be null only where that is said. In a forked child, inherited handles fail
   with PAXOS_ENDED, and closing them does nothing. */

#ifndef PAXOS_H
#define PAXOS_H

#include <stddef.h>
#include <stdint.h>

// For `paxos_learner_open_with`: take a free id, and ignore `id`.
#define PAXOS_AUTO_ID 1

// For `paxos_learner_open_with`: get all values that the acceptors still keep, and ignore `after`.
#define PAXOS_OLDEST 2

// For `paxos_learner_open_with`: the cluster never waits for this learner.
#define PAXOS_PASSIVE 4

// A client, learner, replica or node has ended.
#define PAXOS_LOG_ERROR 1

// Somebody should look at it, for example because snapshots fail.
#define PAXOS_LOG_WARNING 2

// An ordinary event, such as a new leader.
#define PAXOS_LOG_INFO 3

// Details for finding a fault.
#define PAXOS_LOG_DEBUG 4

// The most nodes of a cluster.
#define PAXOS_MEMBERS_MAX 15

// Room for a host name, a port and the zero byte.
#define PAXOS_ADDRESS_SIZE 272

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

// Timers or request ids are not available here. `paxos_error` says why.
#define PAXOS_UNSUPPORTED 8

// The replicas no longer remember whether a command with this request id was applied.
#define PAXOS_TOO_OLD 9

// The request id came with another command before.
#define PAXOS_ID_REUSED 10

// An argument is wrong, or the function was called where it cannot work.
#define PAXOS_INVALID 11

// A snapshot could not be read or written.
#define PAXOS_IO 12

// So many calls wait at this replica that it refuses more. Retry later, or at another replica.
#define PAXOS_OVERLOADED 13

// The command never left this process. It is safe to retry.
#define PAXOS_OUTCOME_NOT_SUBMITTED 1

// The command may be applied, now or later.
#define PAXOS_OUTCOME_UNKNOWN 2

// The command is applied, but its reply is lost.
#define PAXOS_OUTCOME_APPLIED 3

// This try had no effect, and neither will another with this request id.
#define PAXOS_OUTCOME_REFUSED 4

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

// The handle belongs to the process that forked this one.
#define PAXOS_KIND_FORKED 11

// A majority of the replicas has another digest.
#define PAXOS_KIND_DIVERGED 12

// Timers or request ids met a state machine that has `position`.
#define PAXOS_KIND_UNSUPPORTED 13

// No digests were compared yet.
#define PAXOS_AGREEMENT_UNCHECKED 0

// The last digests were equal.
#define PAXOS_AGREEMENT_AGREED 1

// Digests differ, but no majority is against this replica.
#define PAXOS_AGREEMENT_DISPUTED 2

// A majority has another digest, so this replica has ended.
#define PAXOS_AGREEMENT_DIVERGED 3

// Bytes that a function of a state machine appends to.
typedef struct paxos_buffer paxos_buffer;

// Submits values. Threads can share it.
typedef struct paxos_client paxos_client;

// Gets all values in their order. One thread at a time can use it.
typedef struct paxos_learner paxos_learner;

// Lists and changes the nodes of a running cluster. Threads can share it. Each call blocks until the change
// has taken effect, and can be repeated. PAXOS_UNSUPPORTED means that the cluster refuses the change, and
// after PAXOS_TIMED_OUT it may still happen.
typedef struct paxos_members paxos_members;

// An acceptor and a proposer in this process, and with them a replica, or a client and a learner. Threads
// can share it.
typedef struct paxos_node paxos_node;

// A call in flight.
typedef struct paxos_pending paxos_pending;

// A snapshot that is being read.
typedef struct paxos_reader paxos_reader;

// A state machine that applies all commands. Threads can share it.
typedef struct paxos_replica paxos_replica;

// A snapshot that is being written.
typedef struct paxos_writer paxos_writer;

// Makes a command take effect once, however often it is submitted, and at whichever replica.
typedef struct paxos_request_id {
  // Tells one caller from all others.
  uint64_t client;
  // Rises with each request of that caller.
  uint64_t sequence;
} paxos_request_id;

// Bytes that belong to the caller.
typedef struct paxos_bytes {
  // The first one.
  uint8_t *bytes;
  // How many there are.
  size_t length;
} paxos_bytes;

// One command of `paxos_call_many`.
typedef struct paxos_command {
  // Its first byte.
  const void *bytes;
  // How many there are.
  size_t length;
} paxos_command;

// What became of one command of `paxos_call_many`.
typedef struct paxos_answer {
  // What `paxos_call` would have returned.
  int result;
  // After an error, a `PAXOS_OUTCOME_` number. Otherwise 0.
  int outcome;
  // All zero after an error.
  struct paxos_bytes reply;
} paxos_answer;

// The place of a value in the order, the same for all learners.
typedef struct paxos_position {
  // The log that the acceptors keep; 0: any.
  uint32_t log_id;
  // How many values end in the instance before this one.
  uint32_t index;
  // The instance in which the value ends.
  uint64_t instance;
  // The digest of the log up to and including that instance, which a learner or replica compares when it
  // resumes here. 0: there is none, as below protocol level 7, or in the 16 bytes of an earlier release.
  uint64_t digest;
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

// A node of a cluster.
typedef struct paxos_member {
  // Its id.
  uint16_t id;
  // 1 if it votes, and 0 while it joins.
  int votes;
  // HOST:PORT. With multicast it is only a label, and may be empty.
  char address[PAXOS_ADDRESS_SIZE];
} paxos_member;

// The nodes of a cluster after a call.
typedef struct paxos_member_list {
  // How many nodes there are.
  size_t count;
  // By ascending id.
  struct paxos_member nodes[PAXOS_MEMBERS_MAX];
  // The id of the leader; -1 if none answers.
  int32_t leader;
  // The id of the node that the call was about; -1 for none.
  int32_t id;
  // What a new node passes to paxos_node_join.
  char seed[PAXOS_ADDRESS_SIZE];
} paxos_member_list;

// What a replica does with commands. It calls these functions one at a time, and never during a read.
// All but `apply` may be null.
typedef struct paxos_machine {
  // What the functions get first.
  void *context;
  // Applies the next command. What it appends to `reply` is what `paxos_call` returns. Returns 0, or
  // anything else to end the replica. Runs in the replica's thread.
  int (*apply)(void *context, const struct paxos_value *command, struct paxos_buffer *reply);
  // Appends a copy of the state. Returns 0, or anything else if there is none. Runs in the replica's thread.
  int (*snapshot)(void *context, struct paxos_buffer *copy);
  // Puts such a copy in the place of the state. Returns 0, or anything else if it is none. Runs in the thread
  // that opens the replica, and later in a transfer thread.
  int (*restore)(void *context, const uint8_t *copy, size_t length);
  // Tells the position of the last command that the state holds, if it is kept with the state. Returns 0,
  // or anything else if no command was applied. In a `paxos_service`, a negative result reports a failure
  // instead, and ends the replica. Runs in the thread that opens the replica, and later in any of its threads.
  int (*position)(void *context, struct paxos_position *last);
} paxos_machine;

// A `paxos_machine` with more functions, which may all be null. They get `machine.context`.
typedef struct paxos_service {
  // `sizeof(paxos_service)`, so that later releases can add fields.
  size_t size;
  // The basic functions.
  struct paxos_machine machine;
  // A timer has fired. This function turns cluster time on. Returns 0, or anything else to end the replica.
  // Runs in the replica's thread.
  int (*on_timer)(void *context, const uint8_t *key, size_t length);
  // Returns a hash of the state, which replicas compare about once a second. Runs in the replica's thread.
  uint64_t (*digest)(void *context);
  // Replaces `snapshot` for a large state. Stores a view of the state that no longer changes, and should take
  // little time. Returns 0, or anything else if there is none. Runs in the replica's thread.
  int (*capture)(void *context, void **view);
  // Writes such a view with `paxos_snapshot_write`. Returns 0, or anything else after a failure. Runs in a
  // snapshot or transfer thread WHILE OTHER FUNCTIONS RUN, for several views at once.
  int (*write_view)(void *view, struct paxos_writer *to);
  // Frees a view, whether or not it was written. Runs in any of the replica's threads, while other functions run.
  void (*free_view)(void *view);
  // Replaces `restore`, in the same threads. Reads the state with `paxos_snapshot_read`. Returns 0, or anything
  // else after a failure.
  int (*restore_from)(void *context, struct paxos_reader *from);
  // Services with different names can share one order, and never a state. Each gets all commands. A name has up
  // to 32 ASCII letters, digits, `-`, `_` or `.`. The library copies it.
  const char *service_name;
  // The lowest version of the service that this code can apply. A new service begins with it. 0 means 1.
  uint32_t lowest_version;
  // The highest one, see `paxos_replica_upgrade`. 0 means the lowest.
  uint32_t highest_version;
  // Tells the active version: at the start, around each restore, and after an upgrade. Keep it for the other
  // functions, and change nothing else. Runs in the same threads as `restore` and `apply`.
  void (*set_version)(void *context, uint32_t version);
  // The service switches to this version, and may convert its state. Runs once, like `apply`, before `set_version`.
  // Returns 0, or anything else to end the replica.
  int (*on_upgrade)(void *context, uint32_t version);
  // Lets a database with `position` have timers, request ids and versions. Runs after every value and every
  // restore, in their thread. Append the record to the earlier ones, or drop those if `replaces` is 1. Store the
  // position, and commit, unless `on_batch_end` does. No other function may commit. Returns 0, or anything else
  // to end the replica.
  int (*store_record)(void *context,
                      const struct paxos_position *position,
                      const uint8_t *record,
                      size_t length,
                      int replaces);
  // Appends the stored records in their order. Returns 0, or anything else after a failure. Runs in the thread
  // that opens the replica.
  int (*load_records)(void *context, struct paxos_buffer *records);
  // Lets a database commit once for many commands. Keep one transaction open in the other functions, store the
  // position in it, and commit only here. Replies, snapshots and digests wait for it. Runs after the commands that
  // have arrived together and after every restore, in their thread, and once while the replica opens. So there may
  // be nothing to commit. Each replica has its own batches, so the state must not depend on where they end.
  // Returns 0, or anything else to end the replica. It does not run after a failure: roll back then.
  int (*on_batch_end)(void *context);
} paxos_service;

// How a replica fares. Flags are 0 or 1.
typedef struct paxos_status {
  // The last command that it has applied. The `log_id` is 0 if there is none.
  struct paxos_position applied;
  // Up to where its state is durable. The `log_id` is 0 if nothing is.
  struct paxos_position saved;
  // How many instances it is behind the cluster.
  uint64_t lag;
  // Whether it runs, and has caught up.
  int is_ready;
  // The id of the leader, or -1.
  int leader;
  // A `PAXOS_AGREEMENT_` number.
  int agreement;
  // Whether its last save failed. The log tells why.
  int save_failed;
  // Whether it has timers, but the cluster has no agreed clock.
  int lacks_time;
  // Whether its state machine has not returned for 5 s. It is not ready then.
  int is_stuck;
  // Whether it cannot hand its state to new replicas and backups. The log tells why.
  int transfers_fail;
  // Zero. Later releases may put fields here.
  int reserved[7];
} paxos_status;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Returns a request id that was never used.
struct paxos_request_id paxos_new_request_id(void);

// Submits a command, and waits for the reply of this replica's `apply`. Free it with `paxos_free`.
int paxos_call(const struct paxos_replica *replica,
               const void *command,
               size_t length,
               int64_t timeout_ms,
               struct paxos_bytes *reply);

// Like `paxos_call`, but every try with this request id gets the first reply. Null: no id.
int paxos_call_once(const struct paxos_replica *replica,
                    const struct paxos_request_id *id,
                    const void *command,
                    size_t length,
                    int64_t timeout_ms,
                    struct paxos_bytes *reply);

// Submits `count` commands in this order, and waits for all their replies. It is no transaction.
//
// It returns the error of the first command that has no reply. Unless that is `PAXOS_INVALID`, it has filled all
// `count` answers, and each tells what became of its command. Free each reply with `paxos_free`.
int paxos_call_many(const struct paxos_replica *replica,
                    const struct paxos_command *commands,
                    size_t count,
                    int64_t timeout_ms,
                    struct paxos_answer *answers);

// Frees a reply. One that is all zero is ignored.
void paxos_free(struct paxos_bytes reply);

// Queues a command and returns at once. Commands keep their order. `id` may be null.
//
// If this returns `PAXOS_OK`, `done` runs exactly once, at the latest when the replica stops. It gets what
// `paxos_call` would return, and can ask `paxos_error` and its like. The reply lives until it returns.
// It runs in the replica's thread, or in this one before this function returns. It may start further calls,
// but must neither wait for the replica nor close it. A chain of refused calls runs as a loop, and never recurses.
int paxos_call_async(const struct paxos_replica *replica,
                     const struct paxos_request_id *id,
                     const void *command,
                     size_t length,
                     void (*done)(void *argument, int result, const uint8_t *reply, size_t length),
                     void *argument);

// Like `paxos_call_async`, and sets `*pending` before `done` can run, unless `pending` is null. Pass that to
// `paxos_pending_close` once: when `done` runs or has run, or at your own timeout.
int paxos_call_start(const struct paxos_replica *replica,
                     const struct paxos_request_id *id,
                     const void *command,
                     size_t length,
                     void (*done)(void *argument, int result, const uint8_t *reply, size_t length),
                     void *argument,
                     struct paxos_pending **pending);

// Frees the handle of a call, and gives the call up if it has no reply yet. `done` then runs in this thread with
// `PAXOS_TIMED_OUT`, and `paxos_error_outcome` tells whether the command has left. Null is ignored.
// If the reply has just come, `done` may run after this has returned. So only `done` may free its argument.
void paxos_pending_close(struct paxos_pending *pending);

// Starts a client. Returns null after an error.
struct paxos_client *paxos_client_open(const char *conf, uint16_t id);

// Starts a client with a free id. Returns null after an error.
struct paxos_client *paxos_client_open_auto(const char *conf);

// The id that its values carry, or -1 while the cluster has granted none, and once the client has ended.
int32_t paxos_client_id(const struct paxos_client *client);

// Submits a value. Waits while too many are in flight. `ticket` may be null.
int paxos_submit(const struct paxos_client *client,
                 const void *value,
                 size_t length,
                 uint64_t *ticket);

// Like `paxos_submit`, but returns `PAXOS_TIMED_OUT` instead of waiting. The value is then not submitted.
int paxos_try_submit(const struct paxos_client *client,
                     const void *value,
                     size_t length,
                     uint64_t *ticket);

// Waits until a value is decided, and so are all before it.
int paxos_wait(const struct paxos_client *client, uint64_t ticket, int64_t timeout_ms);

// Tells how many values of earlier clients with this id are in the order.
// It fails for a client with an automatic id, because others may have used that id.
int paxos_resume_after(const struct paxos_client *client, int64_t timeout_ms, uint64_t *values);

// Like `paxos_node_set_spin`, for a client. That of a node sets it for the whole node.
int paxos_client_set_spin(const struct paxos_client *client, uint32_t spin_us);

// Reads the key file again. After an error the old keys stay in use.
int paxos_client_reload_keys(const struct paxos_client *client);

// Waits until all submitted values are decided, and frees the client.
int paxos_client_finish(struct paxos_client *client);

// Ends the client at once, and frees it. Null is ignored.
void paxos_client_close(struct paxos_client *client);

// Starts a learner after this position, or with the first value if `after` is null. Returns null after
// an error.
struct paxos_learner *paxos_learner_open(const char *conf,
                                         uint16_t id,
                                         const struct paxos_position *after);

// Starts a learner that gets all values that the acceptors still keep. Returns null after an error.
struct paxos_learner *paxos_learner_open_oldest(const char *conf, uint16_t id);

// Like `paxos_learner_open`, with a sum of `PAXOS_AUTO_ID`, `PAXOS_OLDEST` and `PAXOS_PASSIVE`.
struct paxos_learner *paxos_learner_open_with(const char *conf,
                                              uint16_t id,
                                              const struct paxos_position *after,
                                              uint32_t flags);

// Waits for the next value. Its bytes stay valid until the next call with this learner.
int paxos_receive(struct paxos_learner *learner, int64_t timeout_ms, struct paxos_value *value);

// A replica wraps a command that has a request id or a time stamp. This narrows a learner's value to what
// `apply` would get, and returns 1. It returns 0 for a value that only tells the time.
int paxos_unwrap(struct paxos_value *value);

// A descriptor for poll(2) and its like, or -1 after an error. When it is readable, and every 100 ms at the
// latest, call `paxos_receive` with the timeout 0 until nothing comes.
int paxos_learner_fd(const struct paxos_learner *learner);

// Like `paxos_node_set_spin`, for the waits of `paxos_receive`. The learner of a node sets it for the node.
int paxos_learner_set_spin(const struct paxos_learner *learner,
                           uint32_t spin_us);

// Reads the key file again. After an error the old keys stay in use.
int paxos_learner_reload_keys(struct paxos_learner *learner);

// Ends the learner, and frees it. Null is ignored.
void paxos_learner_close(struct paxos_learner *learner);

// Sends all messages up to a `PAXOS_LOG_` level to `log`. Null turns them off, as they are at the start.
//
// `log` runs in any thread, also in several at once, and must not call this library. The message lives until
// it returns. A message that is being logged right now may still reach the previous function.
void paxos_set_logger(int level,
                      void (*log)(void *context, int level, const char *message),
                      void *context);

// Opens the members of the cluster in this file, which it does not change. Returns null after an error.
struct paxos_members *paxos_members_open(const char *conf);

// The same for the cluster of a node.
struct paxos_members *paxos_node_members(const struct paxos_node *node);

// Lists the nodes.
int paxos_members_list(const struct paxos_members *members,
                       int64_t timeout_ms,
                       struct paxos_member_list *list);

// Adds a node at HOST or HOST:PORT. Then start it there, with paxos_node_join.
int paxos_members_add(const struct paxos_members *members,
                      const char *host,
                      int64_t timeout_ms,
                      struct paxos_member_list *list);

// Gives the id of a node to a new host. The old one ends, now or when it returns.
int paxos_members_replace(const struct paxos_members *members,
                          uint16_t id,
                          const char *host,
                          int64_t timeout_ms,
                          struct paxos_member_list *list);

// Removes a node. It ends, now or when it returns.
int paxos_members_remove(const struct paxos_members *members,
                         uint16_t id,
                         int64_t timeout_ms,
                         struct paxos_member_list *list);

// Hands the lead to a node, which from then on leads whenever it can.
int paxos_members_lead(const struct paxos_members *members,
                       uint16_t id,
                       int64_t timeout_ms,
                       struct paxos_member_list *list);

// Frees it. Null is ignored.
void paxos_members_close(struct paxos_members *members);

// Starts a node that was added, with the configuration of the node at `seed`. The directory keeps that, so
// later starts do not need the seed. `key` names the cluster's key file, and is null if it has none.
// Returns null after an error.
struct paxos_node *paxos_node_join(const char *seed,
                                   uint16_t id,
                                   const char *directory,
                                   const char *key,
                                   int64_t timeout_ms);

// Starts a node, which keeps its log and its replica's snapshots in this directory. If `conf` is null, it
// is node 1 of a cluster of one, on the UDP ports 7000 and 7001 of 127.0.0.1. Returns null after an error.
struct paxos_node *paxos_node_open(const char *conf,
                                   uint16_t id,
                                   const char *directory);

// The same with the text of a configuration instead of its path.
struct paxos_node *paxos_node_open_text(const char *conf_text, uint16_t id, const char *directory);

// Starts the node's replica, which takes the places of its client and learner. It copies `*service`. Returns
// null after an error.
struct paxos_replica *paxos_node_replica(const struct paxos_node *node,
                                         const struct paxos_service *service);

// Starts the node's client. Returns null after an error.
struct paxos_client *paxos_node_client(const struct paxos_node *node);

// Starts the node's learner after this position, or with the first value if `after` is null. Returns null
// after an error.
struct paxos_learner *paxos_node_learner(const struct paxos_node *node,
                                         const struct paxos_position *after);

// Returns the error that has ended the node, if it has ended. `is_leader` may be null. It gets 1 while this
// node leads, and otherwise 0.
int paxos_node_status(const struct paxos_node *node,
                      int *is_leader);

// Reads the key file again, for all roles of the node. After an error the old keys stay in use.
int paxos_node_reload_keys(const struct paxos_node *node);

// Lets the busy node poll for up to so many microseconds before it sleeps, for all its roles. That speeds up
// durable calls, but can take a whole core, and can slow volatile calls down. Try 300. The default is 0, which
// turns it off. More than 1000 returns `PAXOS_CONFIGURATION`, and changes nothing.
int paxos_node_set_spin(const struct paxos_node *node,
                        uint32_t spin_us);

// Hands the lead over, ends all roles, and frees the node. Its handles then fail, and must still be closed.
// Close a replica first, so that the cluster hears of its last snapshot. Null is ignored.
void paxos_node_close(struct paxos_node *node);

// The number of the last error in this thread.
int paxos_error_number(void);

// A sentence about the last error in this thread. It stays valid until the next one.
const char *paxos_error(void);

// After a call has failed: a `PAXOS_OUTCOME_` number. After other errors 0.
int paxos_error_outcome(void);

// A `PAXOS_KIND_` number if the last error ended a client, learner or replica. Otherwise 0.
int paxos_error_kind(void);

// If the last error came from a failed `apply` or from differing digests, stores the position of that command and returns 1.
// Otherwise returns 0.
int paxos_error_position(struct paxos_position *position);

// Starts a replica, which keeps its snapshot in this directory. Returns null after an error.
struct paxos_replica *paxos_replica_open(const char *conf,
                                         uint16_t id,
                                         const char *directory,
                                         struct paxos_machine machine);

// The same for a state machine with timers, a digest or streamed snapshots. It copies `*service`.
struct paxos_replica *paxos_replica_open_service(const char *conf,
                                                 uint16_t id,
                                                 const char *directory,
                                                 const struct paxos_service *service);

// Calls `look` in this thread with the context of the state machine and `argument`, while no command is
// applied. The state then holds everything that any replica had replied before.
int paxos_read(const struct paxos_replica *replica,
               int64_t timeout_ms,
               void (*look)(void *context, void *argument),
               void *argument);

// Like `paxos_read`, for the state as this replica has it now. Other replicas may be ahead.
int paxos_read_local(const struct paxos_replica *replica,
                     void (*look)(void *context, void *argument),
                     void *argument);

// Fills `*status` without waiting. If the replica has ended, it also returns the error that says why.
int paxos_replica_status(const struct paxos_replica *replica,
                         struct paxos_status *status);

// Makes everything durable that the replica has applied.
int paxos_replica_save(const struct paxos_replica *replica, int64_t timeout_ms);

// Switches the service to a later version, at one position in the order. Afterwards a replica that lacks this
// version ends. Returns `PAXOS_UNSUPPORTED` while a running one lacks it. A repeated call does nothing.
int paxos_replica_upgrade(const struct paxos_replica *replica,
                          uint32_t version,
                          int64_t timeout_ms);

// Stores the request id for a key of any bytes, such as the text of a UUID.
int paxos_request_id_from_key(const void *key, size_t length, struct paxos_request_id *id);

// Like `paxos_node_set_spin`, for a replica. That of a node sets it for the whole node.
int paxos_replica_set_spin(const struct paxos_replica *replica, uint32_t spin_us);

// Reads the key file again. After an error the old keys stay in use.
int paxos_replica_reload_keys(const struct paxos_replica *replica);

// Saves the state and ends the replica, without freeing it. Calls in other threads fail. Returns
// `PAXOS_NOT_SAVED` if the save failed.
int paxos_replica_stop(const struct paxos_replica *replica);

// Stops the replica, which may call `snapshot` and `position`, and frees it. Null is ignored.
void paxos_replica_close(struct paxos_replica *replica);

// Appends bytes. If `bytes` is null and `length` is not 0, the callback counts as failed.
void paxos_append(struct paxos_buffer *buffer, const void *bytes, size_t length);

// Writes the next bytes of a snapshot.
int paxos_snapshot_write(struct paxos_writer *writer, const void *data, size_t length);

// Reads the next bytes of a snapshot. `*length` is less than `capacity` only at its end.
int paxos_snapshot_read(struct paxos_reader *reader, void *data, size_t capacity, size_t *length);

// Returns the cluster time in microseconds since 1970, or 0 until it is known. It is the same for a command
// on every replica. Like all timer functions, it works in `apply`, `on_timer` and reads of a service that has
// `on_timer`. Elsewhere it returns -1.
int64_t paxos_now_us(void);

// Sets the timer with this key, or moves it. Not in reads.
int paxos_timer_set(const void *key, size_t length, uint64_t after_ms);

// Removes the timer with this key, if there is one. Not in reads.
int paxos_timer_cancel(const void *key, size_t length);

// Returns the milliseconds until the timer with this key fires, or -1 if there is none.
int64_t paxos_timer_remaining_ms(const void *key, size_t length);

// Waits until the replica is ready, as `paxos_replica_status` would show.
int paxos_replica_wait_ready(const struct paxos_replica *replica, int64_t timeout_ms);

// Waits until the replica has ended, and returns the error that says why, or else `PAXOS_TIMED_OUT`.
int paxos_replica_wait_failure(const struct paxos_replica *replica,
                               int64_t timeout_ms);

// Like `paxos_read`, but calls `holds` again after later commands and timers, until it returns other than 0.
int paxos_wait_until(const struct paxos_replica *replica,
                     int64_t timeout_ms,
                     int (*holds)(void *context, void *argument),
                     void *argument);

// Waits until the node leads, or with `is_leader` 0 until it does not. A deposed leader learns of that late,
// so this gives no mutual exclusion.
int paxos_node_wait_leadership(const struct paxos_node *node,
                               int is_leader,
                               int64_t timeout_ms);

// Waits until the node has ended, and returns the error that says why, or else `PAXOS_TIMED_OUT`.
int paxos_node_wait_failure(const struct paxos_node *node, int64_t timeout_ms);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* PAXOS_H */
