/*
 * Runs a server with a slower disk and slower links. It needs Linux 5.19, but no privileges.
 *
 *   slow-io fsync|dsync SYNC_US ONE_WAY_US PORT,PORT,... PROGRAM ARGUMENT...
 *
 * Disk:  fsync() and fdatasync() wait for SYNC_US. With `dsync`, so do pwrite() and pwritev() on a file that has O_DSYNC
 *        or O_SYNC. A file that is opened with one of them and O_TRUNC is assumed to get one write(), and waits in
 *        openat() instead, because intercepting write() would slow every socket.
 *        This uses seccomp notifications, because Go programs ignore LD_PRELOAD.
 *        If the variable SLOW_IO_SWITCH names a file, syncs wait only while that file exists.
 * Links: 127.0.0.2:PORT is forwarded to 127.0.0.1:PORT, ONE_WAY_US later in each direction.
 *
 * The server keeps this process id. A child does the waiting, so that its CPU time is not counted.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_US 1000000L

static long sync_us, one_way_us;

static void require(bool is_ok, const char *what) {
  if (is_ok) return;
  perror(what);
  exit(2);
}

/* ---- A queue of delayed data ---- */

typedef struct item {
  struct item *next;
  long due_us, size;
  char data[];
} item;

typedef struct {
  item *first, *last;
} queue;

static long now_us(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND_US + time.tv_nsec / 1000;
}

static void enqueue(queue *q, long delay_us, const void *data, long size) {
  item *added = malloc(sizeof *added + size);
  *added = (item){.due_us = now_us() + delay_us, .size = size};
  memcpy(added->data, data, size);
  if (q->first) q->last->next = added;
  else q->first = added;
  q->last = added;
}

static item *take_due(queue *q) {
  item *first = q->first;
  if (!first || first->due_us > now_us()) return NULL;
  q->first = first->next;
  return first;
}

/* Waits until the descriptor has input or an item is due. Returns the descriptor's events. */
static int wait_for(int fd, const queue *q) {
  long us = q->first ? q->first->due_us - now_us() : 60 * SECOND_US;
  if (us < 0) us = 0;
  struct pollfd polled = {fd, POLLIN, 0};
  return ppoll(&polled, 1, &(struct timespec){us / SECOND_US, us % SECOND_US * 1000}, NULL) > 0 ? polled.revents : 0;
}

/* ---- Links ---- */

typedef struct {
  int from, to;
} direction;

static void start_thread(void *(*run)(void *), void *argument) {
  pthread_t thread;
  require(!pthread_create(&thread, NULL, run, argument), "pthread_create");
  pthread_detach(thread);
}

static void *forward(void *argument) {
  direction *link = argument;
  queue delayed = {0};
  char buffer[65536];
  for (int input = link->from; input >= 0 || delayed.first;) {
    if (wait_for(input, &delayed)) {
      long size = read(input, buffer, sizeof buffer);
      if (size > 0) enqueue(&delayed, one_way_us, buffer, size);
      else input = -1;
    }
    for (item *due; (due = take_due(&delayed)); free(due))
      if (send(link->to, due->data, due->size, MSG_NOSIGNAL) < 0) input = -1;
  }
  shutdown(link->to, SHUT_WR);
  close(link->from);
  close(link->to);
  free(link);
  return NULL;
}

static void *proxy(void *port) {
  int on = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {AF_INET, htons(atoi(port)), {inet_addr("127.0.0.2")}};
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  require(!bind(listener, (void *)&address, sizeof address) && !listen(listener, 64), "listen");
  address.sin_addr.s_addr = inet_addr("127.0.0.1");
  for (;;) {
    int ends[2] = {accept(listener, NULL, NULL), socket(AF_INET, SOCK_STREAM, 0)};
    bool is_connected = !connect(ends[1], (void *)&address, sizeof address);
    for (int i = 0; is_connected && i < 2; i++) {
      setsockopt(ends[!i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      direction *link = malloc(sizeof *link);
      *link = (direction){dup(ends[i]), dup(ends[!i])};
      start_thread(forward, link);
    }
    close(ends[0]);
    close(ends[1]);
  }
}

/* ---- Disk ---- */

static bool is_switched_on(void) {
  const char *file = getenv("SLOW_IO_SWITCH");
  return !file || !access(file, F_OK);
}

static bool is_sync(const struct seccomp_notif *call) {
  if (call->data.nr != SYS_pwrite64 && call->data.nr != SYS_pwritev) return true;
  char path[64];
  sprintf(path, "/proc/%u/fdinfo/%d", call->pid, (int)call->data.args[0]);
  FILE *info = fopen(path, "r");
  if (!info) return false;
  unsigned flags;
  bool has_dsync = fscanf(info, "pos: %*s flags: %o", &flags) == 1 && flags & O_DSYNC;
  fclose(info);
  return has_dsync;
}

static void delay_syncs(int notifications) {
  queue delayed = {0};
  for (int events; !((events = wait_for(notifications, &delayed)) & POLLHUP);) {
    struct seccomp_notif call = {0};
    if (events && !ioctl(notifications, SECCOMP_IOCTL_NOTIF_RECV, &call)) {
      struct seccomp_notif_resp resume = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
      if (is_switched_on() && is_sync(&call)) enqueue(&delayed, sync_us, &resume, sizeof resume);
      else ioctl(notifications, SECCOMP_IOCTL_NOTIF_SEND, &resume);
    }
    for (item *due; (due = take_due(&delayed)); free(due)) ioctl(notifications, SECCOMP_IOCTL_NOTIF_SEND, due->data);
  }
}

/* Returns a descriptor that reports the intercepted calls of this process. */
static int intercept_syncs(bool includes_writes) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 8, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 7, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, includes_writes ? SYS_pwrite64 : SYS_fsync, 6, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, includes_writes ? SYS_pwritev : SYS_fsync, 5, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, includes_writes ? SYS_openat : SYS_fsync, 0, 3),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
      BPF_STMT(BPF_ALU | BPF_AND, O_DSYNC | O_TRUNC), /* O_SYNC includes the bit of O_DSYNC */
      BPF_JUMP(BPF_JMP | BPF_JEQ, O_DSYNC | O_TRUNC, 1, 0),
      BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
  };
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  int fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &(struct sock_fprog){sizeof rules / sizeof *rules, rules});
  require(fd >= 0, "seccomp");
  return fd;
}

int main(int argc, char **argv) {
  require(argc > 5, "usage: slow-io fsync|dsync SYNC_US ONE_WAY_US PORTS PROGRAM ARGUMENT...");
  sync_us = atol(argv[2]);
  one_way_us = atol(argv[3]);
  int notifications = intercept_syncs(!strcmp(argv[1], "dsync"));
  pid_t child = fork(); /* it inherits the filter, but makes none of the intercepted calls */
  require(child >= 0, "fork");
  if (child > 0) require(!execvp(argv[5], argv + 5), argv[5]);
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1000);
  for (char *port = strtok(argv[4], ","); port; port = strtok(NULL, ",")) start_thread(proxy, port);
  delay_syncs(notifications);
}
