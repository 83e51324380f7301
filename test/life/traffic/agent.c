/*
 * `agent DIRECTORY NAME` is the program of the test's pods and of its clients on the host. In a pod it answers
 * every request with its id. Anywhere, it sends the probes in DIRECTORY/<id>.plan, and appends the records of
 * records.ts to DIRECTORY/<id>.log.
 *
 * It is in C because all pods together get the CPU share of one process. On a busy machine, a heavier program
 * would itself be the reason why requests time out. All probes share one thread, so that a pod that is short
 * of CPU sends less and still answers.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { tick_ms = 10, period_ms = 500, timeout_ms = 3000, refusal_ms = 500, dns_timeout_ms = 2000, text_max = 400 };
enum { source_ports = 15000, port_step_ms = 4, udp_stream_ms = 125000 };

struct probe {
  char id[text_max], host[100];
  int port, is_ipv6, is_tcp, is_open, is_forbidden;
  /* The last version of the plan that listed it. */
  int version;
  enum { idle, resolving, sending, receiving } state;
  /* The socket, or -1, and its port, which identifies the flow in conntrack. */
  int flow, source_port;
  int phase_ms, query_size, query_count;
  bool has_sample;
  /* The next request begins at `due_ms`, or the current one times out. */
  long long start_ms, due_ms;
  struct probe *next;
};

union address {
  struct sockaddr any;
  struct sockaddr_in v4;
  struct sockaddr_in6 v6;
};

static char id[100];
static int log_file, first_source_port, plan_version;
static struct probe *probes;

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
static long long taken_until_ms[65536];

static int next_udp_port(void) {
  static long long next;
  if (next < now_ms() / port_step_ms) next = now_ms() / port_step_ms;
  int port = first_source_port + next++ % source_ports;
  return taken_until_ms[port] > now_ms() ? next_udp_port() : port;
}

static void hang_up(struct probe *probe) {
  if (probe->flow >= 0) close(probe->flow);
  probe->flow = -1;
}

/* The probes take turns, so that every node sees a request every few milliseconds. */
static void await_turn(struct probe *probe) {
  long long now = now_ms();
  probe->state = idle;
  probe->due_ms = now + period_ms - (now + probe->phase_ms) % period_ms;
}

/* `text` is the answer or the error. */
static void finish(struct probe *probe, bool is_answered, const char *text) {
  record("{\"kind\":\"sample\",\"probe\":\"%s\",\"port\":%d,\"startMs\":%lld,\"endMs\":%lld,\"%s\":\"%s\"%s}\n",
         probe->id, probe->source_port, probe->start_ms, now_ms(), is_answered ? "answer" : "error", text,
         probe->has_sample ? "" : ",\"isFirst\":true");
  probe->has_sample = true;
  if (!probe->is_open || !is_answered) hang_up(probe);
  else if (!probe->is_tcp) taken_until_ms[probe->source_port] = now_ms() + udp_stream_ms;
  await_turn(probe);
}

/* Begins to connect. If that fails at once, it finishes the request and returns false. */
static bool dial(struct probe *probe, union address to, bool is_tcp) {
  hang_up(probe);
  probe->flow = socket(to.any.sa_family, (is_tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK, 0);
  while (!is_tcp && bind_port(probe->flow, to.any.sa_family, next_udp_port()) && errno == EADDRINUSE) {}
  int error = connect(probe->flow, &to.any, sizeof to) && errno != EINPROGRESS ? errno : 0;
  union address from;
  getsockname(probe->flow, &from.any, &(socklen_t){sizeof from});
  probe->source_port = ntohs(from.v4.sin_port);
  if (error) finish(probe, false, strerror(error));
  return !error;
}

/* Without an address, it uses the open flow. */
static void begin_request(struct probe *probe, const void *address) {
  union address to = {.v6 = {.sin6_family = probe->is_ipv6 ? AF_INET6 : AF_INET, .sin6_port = htons(probe->port)}};
  if (address && probe->is_ipv6) memcpy(&to.v6.sin6_addr, address, 16);
  else if (address) memcpy(&to.v4.sin_addr, address, 4);
  if (address && !dial(probe, to, probe->is_tcp)) return;
  probe->state = sending;
  probe->due_ms = now_ms() + (probe->is_forbidden ? refusal_ms : timeout_ms);
}

/* RFC 1035. */
static void send_query(struct probe *probe) {
  unsigned char query[200] = {0, 1, 1, 0, 0, 1}, *end = query + 12;
  for (char *label = probe->host; *label; label += *end + 1, end += *end + 1) {
    *end = strcspn(label, ".");
    memcpy(end + 1, label, *end);
  }
  end = mempcpy(end, (char[]){0, 0, probe->is_ipv6 ? 28 : 1, 0, 1}, 5);
  probe->query_size = end - query;
  send(probe->flow, query, probe->query_size, 0);
  probe->query_count++;
  probe->state = resolving;
  probe->due_ms = now_ms() + dns_timeout_ms;
}

/* Picks one address of the name. It asks again after a lost datagram, as every resolver does. */
static void resolve(struct probe *probe) {
  unsigned char reply[512];
  bool is_late = now_ms() >= probe->due_ms;
  int size = recv(probe->flow, reply, sizeof reply, 0);
  if (size < 0 && errno == EAGAIN && !is_late) return;
  if (size < 0 && probe->query_count < 2) send_query(probe);
  else if (size < 12 || reply[7] == 0) finish(probe, false, "the name does not resolve");
  else {
    /* The answers have the same size, and each ends with its address. */
    int answer_size = (size - probe->query_size) / reply[7];
    begin_request(probe, reply + size - answer_size * (random() % reply[7]) - (probe->is_ipv6 ? 16 : 4));
  }
}

static void begin(struct probe *probe) {
  struct in6_addr address;
  probe->start_ms = now_ms();
  probe->query_count = 0;
  if (probe->flow >= 0) begin_request(probe, NULL);
  else if (inet_pton(probe->is_ipv6 ? AF_INET6 : AF_INET, probe->host, &address)) begin_request(probe, &address);
  else if (dial(probe, (union address){.v4 = {AF_INET, htons(53), {inet_addr(getenv("DNS"))}}}, false)) send_query(probe);
}

/* Sends the request, or receives its answer. The connection and the answer have a timeout each. */
static void exchange(struct probe *probe) {
  char text[2 * text_max] = "hello", answer[text_max + 1] = "";
  bool is_late = now_ms() >= probe->due_ms, is_sending = probe->state == sending;
  if (probe->is_forbidden) snprintf(text, sizeof text, "forbidden %s %s", getenv("NODE"), probe->id);
  int size = is_sending ? send(probe->flow, text, strlen(text), MSG_NOSIGNAL) : recv(probe->flow, answer, text_max, 0);
  if (size < 0 && errno == EAGAIN && !is_late) return;
  if (size < 0) finish(probe, false, errno == EAGAIN ? "timed out" : strerror(errno));
  else if (!is_sending) finish(probe, size > 0, size > 0 ? answer : "closed");
  else {
    probe->state = receiving;
    probe->due_ms = now_ms() + (probe->is_forbidden ? refusal_ms : timeout_ms);
  }
}

/* Nothing here blocks. A probe that has left the plan finishes its request first. */
static void advance_probes(void) {
  long long now = now_ms();
  for (struct probe **link = &probes, *probe; (probe = *link);) {
    if (probe->state == idle && probe->version != plan_version) {
      *link = probe->next;
      hang_up(probe);
      free(probe);
      continue;
    }
    if (probe->state == resolving) resolve(probe);
    if (probe->state == idle && now >= probe->due_ms) begin(probe);
    if (probe->state == sending || probe->state == receiving) exchange(probe);
    link = &probe->next;
  }
}

static void follow_plan(FILE *plan) {
  struct probe line = {.flow = -1}, *probe;
  plan_version++;
  while (fscanf(plan, "%99s %d %d %d %d %d %399[^\n]", line.host, &line.port, &line.is_ipv6, &line.is_tcp,
                &line.is_open, &line.is_forbidden, line.id) == 7) {
    for (probe = probes; probe && strcmp(probe->id, line.id);) probe = probe->next;
    if (!probe) {
      line.next = probes;
      line.phase_ms = random() % period_ms;
      probes = probe = memcpy(malloc(sizeof line), &line, sizeof line);
      await_turn(probe);
    }
    probe->version = plan_version;
  }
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
  for (long long end_ms = 0; !end_ms || now_ms() < end_ms; usleep(probes ? 1000 * tick_ms : 200000)) {
    advance_probes();
    sigpending(&term);
    if (!end_ms && sigismember(&term, SIGTERM)) end_ms = now_ms() + atoi(getenv("DRAIN_MS"));
    if (stat(path, &found) || !memcmp(&found.st_mtim, &known.st_mtim, sizeof found.st_mtim)) continue;
    known = found;
    follow_plan(fopen(path, "r"));
  }
  record("{\"kind\":\"ended\",\"id\":\"%s\",\"atMs\":%lld}\n", id, now_ms());
  _exit(0);
}
