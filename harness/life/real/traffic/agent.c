/*
 * `agent DIRECTORY NAME` is the program of the test's pods and of its clients on the host. In a pod it answers
 * every request with its id. Anywhere, it sends the probes in DIRECTORY/<id>.plan, and appends the records of
 * records.ts to DIRECTORY/<id>.log.
 *
 * It is in C because all pods together get the CPU share of one process. On a busy machine, a heavier program
 * would itself be the reason why requests time out.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { period_ms = 500, timeout_ms = 3000, refusal_ms = 500, dns_timeout_ms = 2000, text_max = 400 };
enum { source_ports = 15000, port_step_ms = 4, udp_stream_ms = 125000 };

struct probe {
  char id[text_max], host[100];
  int port, is_ipv6, is_tcp, is_open, is_forbidden;
  /* The last version of the plan that listed it. Its thread ends when `is_dropped` is set. */
  int version;
  atomic_bool is_dropped;
  struct probe *next;
};

union address {
  struct sockaddr any;
  struct sockaddr_in v4;
  struct sockaddr_in6 v6;
};

static char id[100];
static int log_file, first_source_port;

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* One write, so that the records of different threads do not mix. */
__attribute__((format(printf, 1, 2))) static void record(const char *format, ...) {
  char line[4 * text_max];
  va_list values;
  va_start(values, format);
  if (write(log_file, line, vsnprintf(line, sizeof line, format, values)) < 0) err(1, "cannot write the log");
  va_end(values);
}

static void spawn(void *(*run)(void *), void *argument) {
  pthread_t thread;
  if (pthread_create(&thread, NULL, run, argument) || pthread_detach(thread)) errx(1, "cannot start a thread");
}

static int bind_port(int socket, int family, int port) {
  union address address = {.v6 = {.sin6_family = family, .sin6_port = htons(port)}};
  return bind(socket, &address.any, sizeof address);
}

static void watch(int poller, int socket) {
  epoll_ctl(poller, EPOLL_CTL_ADD, socket, &(struct epoll_event){EPOLLIN, {.fd = socket}});
}

/* Records every request but the usual one. Returns false if there is none. */
static bool respond(int socket, bool is_udp) {
  char text[text_max + 1] = "";
  union address from;
  socklen_t size = sizeof from;
  if (recvfrom(socket, text, text_max, MSG_DONTWAIT, &from.any, &size) <= 0) return false;
  text[strcspn(text, "\n")] = 0;
  if (strcmp(text, "hello"))
    record("{\"kind\":\"received\",\"id\":\"%s\",\"text\":\"%s\",\"atMs\":%lld}\n", id, text, now_ms());
  sendto(socket, id, strlen(id), MSG_NOSIGNAL, is_udp ? &from.any : NULL, size);
  return true;
}

/* A listening socket is drained in its turn, or else all its clients would share the turn of one connection. */
static void *serve(void *port) {
  int poller = epoll_create1(0), tcp = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0);
  int udp = socket(AF_INET6, SOCK_DGRAM, 0);
  setsockopt(tcp, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind_port(udp, AF_INET6, atoi(port)) || bind_port(tcp, AF_INET6, atoi(port)) || listen(tcp, 1024))
    err(1, "cannot listen");
  watch(poller, tcp);
  watch(poller, udp);
  for (struct epoll_event event;;) {
    if (epoll_wait(poller, &event, 1, -1) < 1) continue;
    int ready = event.data.fd, flow;
    if (ready == tcp) while ((flow = accept(tcp, NULL, NULL)) >= 0) watch(poller, flow);
    else if (ready == udp) while (respond(udp, true)) {}
    else if (!respond(ready, false)) close(ready);
  }
  return NULL;
}

/*
 * A datagram from a recent source port belongs to the old flow, because UDP cannot say that a flow is new. So
 * UDP ports follow the clock, which also holds over a restart, and repeat after 60 s. The kernel chooses for TCP.
 * Conntrack keeps a flow with several datagrams for two minutes, so its port stays taken for that long.
 */
static atomic_llong taken_until_ms[65536];

static int next_udp_port(void) {
  static atomic_llong next;
  long long seen = next, tick = now_ms() / port_step_ms;
  if (seen < tick) atomic_compare_exchange_strong(&next, &seen, tick);
  int port = first_source_port + next++ % source_ports;
  return taken_until_ms[port] > now_ms() ? next_udp_port() : port;
}

/* Of the thread's latest flow. It identifies the flow in conntrack. */
static _Thread_local int source_port;

/* Returns a connected socket, or -1 and sets errno. */
static int dial(union address *to, bool is_tcp, int limit_ms) {
  int family = to->any.sa_family, flow = socket(family, is_tcp ? SOCK_STREAM : SOCK_DGRAM, 0);
  struct timeval limit = {limit_ms / 1000, limit_ms % 1000 * 1000};
  setsockopt(flow, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  setsockopt(flow, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  while (!is_tcp && bind_port(flow, family, next_udp_port()) && errno == EADDRINUSE) {}
  bool is_connected = connect(flow, &to->any, sizeof *to) == 0;
  union address from;
  getsockname(flow, &from.any, &(socklen_t){sizeof from});
  source_port = ntohs(from.v4.sin_port);
  if (is_connected) return flow;
  close(flow);
  return -1;
}

/* Picks one address of a name (RFC 1035). It asks again after a lost datagram, as every resolver does. */
static bool resolve(struct probe *probe, void *address) {
  unsigned char query[200] = {0, 1, 1, 0, 0, 1}, reply[512], *end = query + 12;
  for (char *label = probe->host; *label; label += *end + 1, end += *end + 1) {
    *end = strcspn(label, ".");
    memcpy(end + 1, label, *end);
  }
  end = mempcpy(end, (char[]){0, 0, probe->is_ipv6 ? 28 : 1, 0, 1}, 5);
  union address server = {.v4 = {AF_INET, htons(53), {inet_addr(getenv("DNS"))}}};
  int flow = dial(&server, false, dns_timeout_ms), size = -1;
  for (int attempt = 0; attempt < 2 && size < 0; attempt++)
    size = send(flow, query, end - query, 0) < 0 ? -1 : recv(flow, reply, sizeof reply, 0);
  close(flow);
  if (size < 12 || reply[7] == 0) return false;
  /* The answers have the same size, and each ends with its address. */
  int answer_size = (size - (end - query)) / reply[7], address_size = probe->is_ipv6 ? 16 : 4;
  memcpy(address, reply + size - answer_size * (random() % reply[7]) - address_size, address_size);
  return true;
}

/* Opens `flow` if necessary. Returns an error, or else NULL and fills `answer`. */
static const char *ask(struct probe *probe, int *flow, char *answer) {
  if (*flow < 0) {
    union address to = {.v6 = {.sin6_family = probe->is_ipv6 ? AF_INET6 : AF_INET, .sin6_port = htons(probe->port)}};
    void *host = probe->is_ipv6 ? (void *)&to.v6.sin6_addr : (void *)&to.v4.sin_addr;
    if (!inet_pton(to.any.sa_family, probe->host, host) && !resolve(probe, host)) return "the name does not resolve";
    *flow = dial(&to, probe->is_tcp, probe->is_forbidden ? refusal_ms : timeout_ms);
  }
  char text[2 * text_max] = "hello";
  if (probe->is_forbidden) snprintf(text, sizeof text, "forbidden %s %s", getenv("NODE"), probe->id);
  int size = *flow < 0 || send(*flow, text, strlen(text), MSG_NOSIGNAL) < 0 ? -1 : recv(*flow, answer, text_max, 0);
  if (size >= 0) return size ? NULL : "closed";
  return errno == EAGAIN || errno == EINPROGRESS ? "timed out" : strerror(errno);
}

/* The probes take turns, so that every node sees a request every few milliseconds. */
static void *repeat(void *argument) {
  struct probe *probe = argument;
  int flow = -1, phase_ms = random() % period_ms;
  for (bool is_first = true;; is_first = false) {
    usleep(1000 * (period_ms - (now_ms() + phase_ms) % period_ms));
    if (probe->is_dropped) break;
    char answer[text_max + 1] = "";
    long long start_ms = now_ms();
    const char *error = ask(probe, &flow, answer);
    record("{\"kind\":\"sample\",\"probe\":\"%s\",\"port\":%d,\"startMs\":%lld,\"endMs\":%lld,\"%s\":\"%s\"%s}\n",
           probe->id, source_port, start_ms, now_ms(), error ? "error" : "answer", error ? error : answer,
           is_first ? ",\"isFirst\":true" : "");
    if (probe->is_open && !probe->is_tcp && !error) taken_until_ms[source_port] = now_ms() + udp_stream_ms;
    if (probe->is_open && !error) continue;
    close(flow);
    flow = -1;
  }
  close(flow);
  return NULL;
}

static void follow_plan(FILE *plan) {
  static struct probe *probes;
  static int version;
  struct probe line = {0}, *probe;
  version++;
  while (fscanf(plan, "%99s %d %d %d %d %d %399[^\n]", line.host, &line.port, &line.is_ipv6, &line.is_tcp,
                &line.is_open, &line.is_forbidden, line.id) == 7) {
    for (probe = probes; probe && (probe->is_dropped || strcmp(probe->id, line.id));) probe = probe->next;
    if (!probe) {
      line.next = probes;
      probes = probe = memcpy(malloc(sizeof line), &line, sizeof line);
      spawn(repeat, probe);
    }
    probe->version = version;
  }
  for (probe = probes; probe; probe = probe->next) probe->is_dropped = probe->version != version;
  fclose(plan);
}

int main(int count, char **arguments) {
  if (count != 3 || chdir(arguments[1])) errx(1, "usage: agent DIRECTORY NAME");
  char *name = arguments[2], *app = getenv("APP"), path[text_max];
  snprintf(id, sizeof id, app ? "%s@%lld" : "%s", name, now_ms());
  snprintf(path, sizeof path, "%s.log", id);
  log_file = open(path, O_WRONLY | O_APPEND | O_CREAT, 0644);
  if (log_file < 0) err(1, "%s", path);
  srandom(now_ms());
  /* The two clients on the host can share a network namespace. */
  first_source_port = strcmp(name, "host") ? 40000 : 10000;
  sigset_t term;
  sigemptyset(&term);
  if (app) {
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, NULL);
    record("{\"kind\":\"started\",\"id\":\"%s\",\"name\":\"%s\",\"app\":\"%s\",\"node\":\"%s\","
           "\"addresses\":\"%s\",\"atMs\":%lld}\n",
           id, name, app, getenv("NODE"), getenv("ADDRESSES"), now_ms());
    for (char *port = strtok(getenv("PORTS"), ","); port; port = strtok(NULL, ",")) spawn(serve, port);
  }
  snprintf(path, sizeof path, "%s.plan", id);
  struct stat known = {0}, found;
  for (long long end_ms = 0; !end_ms || now_ms() < end_ms; usleep(200000)) {
    sigpending(&term);
    if (!end_ms && sigismember(&term, SIGTERM)) end_ms = now_ms() + atoi(getenv("DRAIN_MS"));
    if (stat(path, &found) || !memcmp(&found.st_mtim, &known.st_mtim, sizeof found.st_mtim)) continue;
    known = found;
    follow_plan(fopen(path, "r"));
  }
  record("{\"kind\":\"ended\",\"id\":\"%s\",\"atMs\":%lld}\n", id, now_ms());
  _exit(0);
}
