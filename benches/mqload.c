/*
 * MQTT 3.1.1 load generator for Linux: one thread, epoll, no dependencies. It connects to 127.0.0.1, runs one workload
 * and prints each measurement as a line of JSON. On any failure, including a lost message, it prints the reason and
 * exits with 1.
 *
 * Modes
 *   (default)     Connects its clients, and then measures one window for each line of standard input. The line has the
 *                 seconds for which to publish. The window ends when all messages are acknowledged and delivered.
 *   --connect N   Opens N connections, with at most 64 handshakes in flight.
 *   --fill N      Queues N messages for offline persistent sessions, and leaves them there.
 *
 * Options
 *   --port N, --sub-port N   Port of the publishers, and of the subscribers if it differs.
 *   --pid PID[,PID]          Processes whose CPU time is reported.
 *   --pubs N, --subs N       Number of publishers and subscribers.
 *   --topology NAME          pairwise: one topic per pair. fanin, fanout: one topic for all clients.
 *   --persistent             Uses QoS 1 and persistent sessions, which are offline during the windows. At the end of the
 *                            input they reconnect, and must receive every message. With --online, they stay connected.
 *   --prefix TEXT            First topic level, and the start of every client ID.
 *   --qos 0|1, --size BYTES  QoS and payload size.
 *   --keepalive SECONDS      Keep alive in CONNECT (default 60).
 *   --inflight N             Unacknowledged messages per publisher.
 *   --e2e N                  Messages per publisher that its subscribers have not received yet. This window prevents
 *                            a broker from looking fast by dropping messages. 0 sets no limit.
 *   --batch N                Messages per write().
 *   --rate N                 Messages per second in total, at random times. Latency counts from the time at which a
 *                            message was due, which avoids coordinated omission.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <math.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000ull
#define MILLISECOND 1000000ull
/* A run fails if the broker sends nothing for this long while a response is due. */
#define STALL_TIMEOUT (15 * SECOND)
#define READ_BYTES (512 * 1024)
#define HANDSHAKES_MAX 64
#define PIDS_MAX 16

enum packet_type { CONNECT = 1, CONNACK, PUBLISH, PUBACK, SUBSCRIBE = 8, SUBACK, PINGREQ = 12, DISCONNECT = 14 };
enum state { CLOSED, OPENING, AWAITING_CONNACK, AWAITING_SUBACK, READY };

static struct {
  const char *prefix;
  int port, sub_port, pubs, subs, qos, size, keepalive, inflight, e2e, batch, connect, fill;
  int pids[PIDS_MAX], pid_count;
  bool pairwise, persistent, online;
  double rate;
} options = {.prefix = "bench",
             .port = 1883,
             .pubs = 1,
             .subs = 1,
             .size = 64,
             .keepalive = 60,
             .inflight = 100,
             .batch = 32,
             .pairwise = true};

/* The start of every payload. */
typedef struct {
  uint32_t run_id, publisher;
  uint64_t sequence, due_at;
} stamp;

typedef struct {
  int fd, id;
  enum state state;
  bool is_publisher, awaits_writable;
  /* An incomplete packet from the previous read. */
  uint8_t *partial;
  size_t partial_bytes;
  /* Unsent bytes are output[output_start, output_end). */
  uint8_t *output;
  size_t output_start, output_end, output_capacity;
  /* Subscribers only: the next expected sequence number of each publisher. */
  uint64_t *next_sequence;
  /* Publishers only: an encoded PUBLISH, the progress, and the send time by packet ID (0 if the ID is free). */
  uint8_t *message;
  size_t message_bytes;
  uint64_t sent, delivered, due_at, *sent_at;
  uint16_t *free_ids;
  int free_id_count;
} client;

/* Subscribers come first, then publishers. */
static client *clients, *publishers;
static int client_count, ready_count, open_count, epoll_fd;
static uint64_t sent, acknowledged, received, last_read_at;
static uint32_t run_id;
static int deliveries_per_message;
static bool is_disconnecting;

static void fail(const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  vfprintf(stderr, format, arguments);
  va_end(arguments);
  fputc('\n', stderr);
  exit(1);
}

static void *checked(void *memory) {
  if (!memory) fail("out of memory");
  return memory;
}

static uint64_t read_clock(clockid_t clock) {
  struct timespec time;
  if (clock_gettime(clock, &time)) fail("clock_gettime: %s", strerror(errno));
  return (uint64_t)time.tv_sec * SECOND + (uint64_t)time.tv_nsec;
}

static uint64_t now(void) { return read_clock(CLOCK_MONOTONIC); }

/* ---- Measurement ---- */

/* Latencies in nanoseconds. A bucket holds the values with the same highest 7 bits, so the error is below 1.6 %. */
static uint64_t histogram[64 * 128], histogram_count;
static uint64_t cpu_time[PIDS_MAX], started_at;

static void record_latency(uint64_t value) {
  int shift = value < 128 ? 0 : 57 - __builtin_clzll(value);
  histogram[shift * 128 + (value >> shift)]++;
  histogram_count++;
}

static double latency_us(double quantile) {
  uint64_t count = 0;
  for (uint64_t bucket = 0; bucket < 64 * 128; bucket++) {
    count += histogram[bucket];
    if (count > quantile * histogram_count) return ((bucket % 128) << (bucket / 128)) / 1e3;
  }
  return 0;
}

static uint64_t read_cpu_time(int pid) {
  clockid_t clock;
  if (clock_getcpuclockid(pid, &clock)) fail("process %d has exited", pid);
  return read_clock(clock);
}

static void start_measurement(void) {
  memset(histogram, 0, sizeof histogram);
  histogram_count = 0;
  for (int i = 0; i < options.pid_count; i++) cpu_time[i] = read_cpu_time(options.pids[i]);
  started_at = last_read_at = now();
}

static void end_measurement(uint64_t operations) {
  double seconds = (now() - started_at) / 1e9;
  if (operations == 0) fail("nothing arrived during the measurement");
  for (int i = 0; i < options.pid_count; i++) cpu_time[i] = read_cpu_time(options.pids[i]) - cpu_time[i];
  printf("{\"operations\":%lu,\"seconds\":%.6f,\"p50Us\":%.1f,\"cpuUsByProcess\":[", operations, seconds,
         latency_us(0.5));
  for (int i = 0; i < options.pid_count; i++) printf("%s%.1f", i ? "," : "", cpu_time[i] / 1e3);
  puts("]}");
  fflush(stdout);
}

/* ---- Sending ---- */

static void watch(client *c, int operation, bool writable) {
  struct epoll_event event = {.events = EPOLLIN | (writable ? EPOLLOUT : 0u), .data.ptr = c};
  if (epoll_ctl(epoll_fd, operation, c->fd, &event)) fail("epoll_ctl: %s", strerror(errno));
  c->awaits_writable = writable;
}

static void close_client(client *c) {
  if (!is_disconnecting) fail("the broker closed a connection");
  if (c->state == READY) ready_count--;
  open_count--;
  close(c->fd);
  c->state = CLOSED;
  c->partial_bytes = c->output_start = c->output_end = 0;
}

/* Appends bytes to the output and returns their location. */
static uint8_t *append(client *c, const void *bytes, size_t length) {
  if (c->output_start == c->output_end) c->output_start = c->output_end = 0;
  if (c->output_end + length > c->output_capacity) {
    c->output_capacity = 2 * (c->output_end + length);
    c->output = checked(realloc(c->output, c->output_capacity));
  }
  c->output_end += length;
  return memcpy(c->output + c->output_end - length, bytes, length);
}

static void flush(client *c) {
  while (c->output_start < c->output_end) {
    ssize_t written = write(c->fd, c->output + c->output_start, c->output_end - c->output_start);
    if (written > 0) c->output_start += written;
    else if (errno == EAGAIN || errno == EINTR) break;
    else close_client(c);
  }
  bool is_blocked = c->output_start < c->output_end;
  if (c->state != CLOSED && is_blocked != c->awaits_writable) watch(c, EPOLL_CTL_MOD, is_blocked);
}

static uint8_t *put_u16(uint8_t *at, unsigned value) {
  at[0] = value >> 8;
  at[1] = value;
  return at + 2;
}

static uint8_t *put_string(uint8_t *at, const char *text) {
  return mempcpy(put_u16(at, strlen(text)), text, strlen(text));
}

/* Sends a packet whose body is shorter than 128 bytes. */
static void send_packet(client *c, uint8_t first_byte, const uint8_t *body, size_t length) {
  append(c, (uint8_t[]){first_byte, length}, 2);
  if (length) append(c, body, length);
  flush(c);
}

static void format_topic(char topic[64], const client *c) {
  snprintf(topic, 64, "%s/%d", options.prefix, options.pairwise ? c->id % options.subs : 0);
}

static void send_connect(client *c) {
  bool clean = c->is_publisher || !options.persistent;
  char id[80];
  snprintf(id, sizeof id, "%s%c%dx%u", options.prefix, c->is_publisher ? 'p' : 's', c->id, clean ? run_id : 0);
  uint8_t body[128], *at = put_string(body, "MQTT");
  *at++ = 4; /* protocol level */
  *at++ = clean ? 2 : 0;
  at = put_string(put_u16(at, options.keepalive), id);
  c->state = AWAITING_CONNACK;
  send_packet(c, CONNECT << 4, body, at - body);
}

static void send_subscribe(client *c) {
  char topic[64];
  format_topic(topic, c);
  uint8_t body[128], *at = put_string(put_u16(body, 1), topic);
  *at++ = options.qos;
  c->state = AWAITING_SUBACK;
  send_packet(c, SUBSCRIBE << 4 | 2, body, at - body);
}

static void init_publisher(client *c) {
  char topic[64];
  format_topic(topic, c);
  size_t length = 2 + strlen(topic) + 2 * options.qos + options.size;
  uint8_t *at = c->message = checked(calloc(1, length + 5));
  *at++ = PUBLISH << 4 | options.qos << 1;
  for (size_t rest = length; rest; rest >>= 7) *at++ = (rest & 127) | (rest > 127 ? 128 : 0);
  at = put_string(at, topic) + 2 * options.qos;
  for (int i = 0; i < options.size; i++) *at++ = 'a' + i % 26;
  c->message_bytes = at - c->message;
  c->is_publisher = true;
  c->sent_at = checked(calloc(options.inflight + 1, sizeof *c->sent_at));
  c->free_ids = checked(calloc(options.inflight, sizeof *c->free_ids));
  for (int id = options.inflight; id > 0; id--) c->free_ids[c->free_id_count++] = id;
}

static bool has_window(const client *c) {
  if (options.qos && c->free_id_count == 0) return false;
  if (options.persistent) return !options.fill || sent < (uint64_t)options.fill;
  return !options.e2e || c->sent * deliveries_per_message < c->delivered + options.e2e * deliveries_per_message;
}

static uint64_t next_due_at(const client *c, uint64_t time) {
  return options.rate ? c->due_at : time;
}

/* The time between two messages of a publisher, in a Poisson process. */
static uint64_t random_gap(void) { return options.rate ? -log(1 - drand48()) * 1e9 * options.pubs / options.rate : 0; }

/* Sends at most one batch per publisher. Returns the nanoseconds until a publisher can send again. */
static uint64_t publish(void) {
  uint64_t wait = 10 * MILLISECOND;
  for (client *c = publishers; c < publishers + options.pubs; c++) {
    if (c->awaits_writable || !has_window(c)) continue;
    uint64_t time = now();
    for (int i = 0; i < options.batch && has_window(c) && next_due_at(c, time) <= time; i++) {
      uint8_t *payload = append(c, c->message, c->message_bytes) + c->message_bytes - options.size;
      memcpy(payload, &(stamp){run_id, c->id, c->sent, next_due_at(c, time)}, sizeof(stamp));
      if (options.qos) {
        unsigned id = c->free_ids[--c->free_id_count];
        put_u16(payload - 2, id);
        c->sent_at[id] = time;
      }
      c->due_at += random_gap();
      c->sent++;
      sent++;
    }
    flush(c);
    if (c->awaits_writable || !has_window(c)) continue;
    time = now();
    uint64_t due_at = next_due_at(c, time);
    if (due_at < time + wait) wait = due_at > time ? due_at - time : 0;
  }
  return wait;
}

/* ---- Receiving ---- */

static void on_publish(client *c, int qos, const uint8_t *body, size_t length) {
  size_t offset = 2 + (body[0] << 8 | body[1]) + (qos ? 2 : 0);
  if (offset + sizeof(stamp) > length) fail("received a truncated message");
  if (qos) append(c, (uint8_t[]){PUBACK << 4, 2, body[offset - 2], body[offset - 1]}, 4);
  stamp message;
  memcpy(&message, body + offset, sizeof message);
  if (message.run_id != run_id) return; /* queued by an earlier run */
  uint64_t *expected = &c->next_sequence[message.publisher];
  if (message.sequence < *expected) return; /* a duplicate, which QoS 1 allows */
  if (message.sequence > *expected)
    fail("message %lu arrived when %lu was due; the run ends there, so this does not show a loss", message.sequence,
         *expected);
  ++*expected;
  received++;
  publishers[message.publisher].delivered++;
  if (!options.persistent) record_latency(last_read_at - message.due_at);
}

static void on_puback(client *c, int id) {
  if (!c->is_publisher || id > options.inflight || !c->sent_at[id]) fail("received an unexpected PUBACK");
  if (options.persistent) record_latency(last_read_at - c->sent_at[id]);
  c->sent_at[id] = 0;
  c->free_ids[c->free_id_count++] = id;
  acknowledged++;
}

static void set_ready(client *c) {
  c->state = READY;
  ready_count++;
}

static void on_packet(client *c, uint8_t first_byte, const uint8_t *body, size_t length) {
  switch (first_byte >> 4) {
  case CONNACK: {
    if (body[1]) fail("the broker refused a connection with code %d", body[1]);
    bool session_present = body[0] & 1;
    if (c->is_publisher || options.connect || session_present) set_ready(c);
    else send_subscribe(c);
    break;
  }
  case SUBACK:
    if (body[2] & 0x80) fail("the broker rejected a subscription");
    set_ready(c);
    break;
  case PUBLISH: on_publish(c, first_byte >> 1 & 3, body, length); break;
  case PUBACK: on_puback(c, body[0] << 8 | body[1]); break;
  }
}

static void on_readable(client *c) {
  static uint8_t input[READ_BYTES];
  if (c->partial_bytes) memcpy(input, c->partial, c->partial_bytes);
  ssize_t count = read(c->fd, input + c->partial_bytes, READ_BYTES - c->partial_bytes);
  if (count <= 0) {
    if (count == 0 || (errno != EAGAIN && errno != EINTR)) close_client(c);
    return;
  }
  if (is_disconnecting) return;
  last_read_at = now();
  size_t end = c->partial_bytes + count, start = 0;
  while (start + 2 <= end) {
    size_t length = 0, body = start + 1;
    bool continues = true;
    for (int shift = 0; body < end && continues; shift += 7) {
      length |= (size_t)(input[body] & 127) << shift;
      continues = input[body++] & 128;
    }
    if (continues || body + length > end) break;
    on_packet(c, input[start], input + body, length);
    start = body + length;
  }
  c->partial_bytes = end - start;
  if (c->partial_bytes) {
    c->partial = checked(realloc(c->partial, c->partial_bytes));
    memcpy(c->partial, input + start, c->partial_bytes);
  }
  if (!c->awaits_writable) flush(c);
}

/* ---- Event loop ---- */

static void send_pings_if_due(uint64_t time) {
  static uint64_t pinged_at;
  if (!pinged_at) pinged_at = time;
  if (!options.keepalive || is_disconnecting || time - pinged_at < options.keepalive * SECOND) return;
  pinged_at = time;
  for (client *c = clients; c < clients + client_count; c++)
    if (c->state == READY) send_packet(c, PINGREQ << 4, NULL, 0);
}

static void poll_once(uint64_t timeout) {
  static struct epoll_event events[512];
  int count = epoll_pwait2(epoll_fd, events, 512, &(struct timespec){0, timeout}, NULL);
  if (count < 0 && errno != EINTR) fail("epoll_pwait2 (Linux 5.11 or newer): %s", strerror(errno));
  for (int i = 0; i < count; i++) {
    client *c = events[i].data.ptr;
    if (events[i].events & ~EPOLLOUT) on_readable(c);
    if (c->state == OPENING) send_connect(c);
    else if (c->state != CLOSED && events[i].events & EPOLLOUT) flush(c);
  }
  uint64_t time = now();
  send_pings_if_due(time);
  if (time - last_read_at > STALL_TIMEOUT)
    fail("no packet for 15 s, for an unknown cause: %lu sent, %lu acknowledged, %lu received",
         sent, acknowledged, received);
}

static void open_client(client *c) {
  int port = c->is_publisher || !options.sub_port ? options.port : options.sub_port;
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  c->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  if (c->fd < 0) fail("socket: %s; raise the limit with ulimit -n", strerror(errno));
  setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  if (connect(c->fd, (struct sockaddr *)&address, sizeof address) && errno != EINPROGRESS)
    fail("connect: %s", strerror(errno));
  c->state = OPENING;
  open_count++;
  watch(c, EPOLL_CTL_ADD, true);
}

static void connect_clients(client *first, int count) {
  for (int opened = 0; opened < count || ready_count < open_count; poll_once(10 * MILLISECOND))
    while (opened < count && open_count - ready_count < HANDSHAKES_MAX) open_client(first + opened++);
}

/* Waits for the broker to close the connections, so that its cleanup does not fall into the next workload. */
static void disconnect_all(void) {
  is_disconnecting = true;
  for (client *c = clients; c < clients + client_count; c++)
    if (c->state != CLOSED) send_packet(c, DISCONNECT << 4, NULL, 0);
  for (uint64_t deadline = now() + 5 * SECOND; open_count && now() < deadline;) poll_once(10 * MILLISECOND);
  for (client *c = clients; c < clients + client_count; c++)
    if (c->state != CLOSED) close_client(c);
  is_disconnecting = false;
  last_read_at = now();
}

/* ---- Modes ---- */

static void await_acknowledgements(void) {
  while (options.qos && acknowledged < sent) poll_once(10 * MILLISECOND);
}

static void await_deliveries(void) {
  while (received < sent * deliveries_per_message) poll_once(10 * MILLISECOND);
}

static bool are_subscribers_offline(void) { return options.persistent && !options.online; }

static void connect_all(void) {
  connect_clients(clients, options.subs);
  if (are_subscribers_offline()) disconnect_all();
  connect_clients(publishers, options.pubs);
}

static void run_windows(void) {
  connect_all();
  for (double seconds; scanf("%lf", &seconds) == 1;) {
    uint64_t sent_before = sent;
    start_measurement();
    for (client *c = publishers; c < publishers + options.pubs; c++) c->due_at = started_at + random_gap();
    for (uint64_t end = started_at + seconds * 1e9; now() < end;) poll_once(publish());
    await_acknowledgements();
    if (!are_subscribers_offline()) await_deliveries();
    end_measurement((sent - sent_before) * deliveries_per_message);
  }
  last_read_at = now();
  if (are_subscribers_offline()) connect_clients(clients, options.subs);
  await_deliveries();
}

static void run_connect(void) {
  start_measurement();
  connect_clients(clients, client_count);
  end_measurement(client_count);
}

static void run_fill(void) {
  connect_all();
  start_measurement();
  while (sent < (uint64_t)options.fill) poll_once(publish());
  await_acknowledgements();
  end_measurement(sent);
}

static void parse_options(int argc, char **argv) {
  static const struct option known[] = {{"port", 1, 0, 'p'},      {"sub-port", 1, 0, 'o'}, {"pid", 1, 0, 'i'},
                                        {"pubs", 1, 0, 'P'},      {"subs", 1, 0, 'S'},     {"topology", 1, 0, 't'},
                                        {"prefix", 1, 0, 'x'},    {"qos", 1, 0, 'q'},      {"size", 1, 0, 's'},
                                        {"keepalive", 1, 0, 'k'}, {"inflight", 1, 0, 'f'}, {"e2e", 1, 0, 'e'},
                                        {"batch", 1, 0, 'b'},     {"rate", 1, 0, 'r'},     {"connect", 1, 0, 'c'},
                                        {"persistent", 0, 0, 'D'}, {"fill", 1, 0, 'n'},    {"online", 0, 0, 'O'},
                                        {0, 0, 0, 0}};
  for (int key; (key = getopt_long(argc, argv, "", known, NULL)) != -1;) {
    switch (key) {
    case 'p': options.port = atoi(optarg); break;
    case 'o': options.sub_port = atoi(optarg); break;
    case 'P': options.pubs = atoi(optarg); break;
    case 'S': options.subs = atoi(optarg); break;
    case 'x': options.prefix = optarg; break;
    case 'q': options.qos = atoi(optarg); break;
    case 's': options.size = atoi(optarg); break;
    case 'k': options.keepalive = atoi(optarg); break;
    case 'f': options.inflight = atoi(optarg); break;
    case 'e': options.e2e = atoi(optarg); break;
    case 'b': options.batch = atoi(optarg); break;
    case 'r': options.rate = atof(optarg); break;
    case 'c': options.connect = atoi(optarg); break;
    case 'n': options.fill = atoi(optarg); break;
    case 'D': options.persistent = true; break;
    case 'O': options.online = true; break;
    case 't':
      options.pairwise = !strcmp(optarg, "pairwise");
      if (!options.pairwise && strcmp(optarg, "fanin") && strcmp(optarg, "fanout"))
        fail("--topology must be pairwise, fanin or fanout");
      break;
    case 'i':
      for (char *pid = strtok(optarg, ","); pid; pid = strtok(NULL, ",")) {
        if (options.pid_count == PIDS_MAX) fail("--pid accepts at most %d processes", PIDS_MAX);
        options.pids[options.pid_count++] = atoi(pid);
      }
      break;
    default: fail("the options are listed at the top of mqload.c");
    }
  }
  if (options.fill) options.persistent = true;
  if (options.persistent) options.qos = 1;
  if (options.qos != 0 && options.qos != 1) fail("--qos must be 0 or 1");
  if (options.pubs < 1 || options.subs < 1 || options.batch < 1) fail("--pubs, --subs and --batch must be at least 1");
  if (options.inflight < 1 || options.inflight > 65535) fail("--inflight must be from 1 to 65535");
  if (options.keepalive < 0 || options.keepalive > 65535) fail("--keepalive must be from 0 to 65535");
  if (options.size < (int)sizeof(stamp) || options.size > READ_BYTES / 2)
    fail("--size must be from %zu to %d", sizeof(stamp), READ_BYTES / 2);
  if (strlen(options.prefix) > 40) fail("--prefix must have at most 40 bytes");
}

int main(int argc, char **argv) {
  parse_options(argc, argv);
  signal(SIGPIPE, SIG_IGN);
  prctl(PR_SET_TIMERSLACK, 1); /* the default slack of 50 microseconds would count as latency with --rate */
  epoll_fd = epoll_create1(0);
  run_id = getpid();
  last_read_at = now();
  deliveries_per_message = options.pairwise ? 1 : options.subs;
  if (options.connect) {
    options.subs = options.connect;
    options.pubs = 0;
  }
  client_count = options.subs + options.pubs;
  clients = checked(calloc(client_count, sizeof *clients));
  publishers = clients + options.subs;
  for (int i = 0; i < options.subs; i++) {
    clients[i].id = i;
    clients[i].next_sequence = checked(calloc(options.pubs + 1, sizeof(uint64_t)));
  }
  for (int i = 0; i < options.pubs; i++) {
    publishers[i].id = i;
    init_publisher(&publishers[i]);
  }
  if (options.connect) run_connect();
  else if (options.fill) run_fill();
  else run_windows();
  disconnect_all();
  return 0;
}
