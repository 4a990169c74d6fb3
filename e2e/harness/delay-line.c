// delay-line FOLDER COMMAND...: runs the command in a network namespace of its own, where every TCP packet to 127.0.0.1
// waits for half a round trip. FOLDER/round-trip-ms holds that time as a native int, and may be overwritten in place.
//
// Packets pass through a tun device, so TCP's own windows apply, unlike with a proxy. Not every kernel has netem.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define SLOTS 16384
#define SECOND_NS 1000000000L

static const char *ROUTING =
    "set -e\n"
    "ip link set lo up\n"
    "ip link set delay mtu 9000 txqueuelen 16384 up\n"
    "cd /proc/sys/net/ipv4/conf\n"
    "echo 1 >delay/route_localnet; echo 1 >delay/accept_local; echo 0 >delay/rp_filter; echo 0 >all/rp_filter\n"
    "ip route add 127.0.0.1 dev delay src 127.0.0.1 table 100\n"
    "ip rule add pref 20 lookup local\n"
    "ip rule add pref 10 iif lo ipproto tcp lookup 100\n"
    "ip rule del pref 0\n";

static struct packet {
  long due_ns;
  int size;
  char data[9000];
} ring[SLOTS];

static long now_ns(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND_NS + time.tv_nsec;
}

// Returns each packet to the kernel when it is due, in order.
static void forward(int tun, volatile int *round_trip_ms) {
  for (long head = 0, tail = 0;;) {
    for (; tail - head < SLOTS; tail++) {
      struct packet *packet = &ring[tail % SLOTS];
      if ((packet->size = read(tun, packet->data, sizeof packet->data)) <= 0) break;
      packet->due_ns = now_ns() + *round_trip_ms * (SECOND_NS / 2000);
    }
    for (; head < tail && ring[head % SLOTS].due_ns <= now_ns(); head++)
      if (write(tun, ring[head % SLOTS].data, ring[head % SLOTS].size) < 0) err(1, "cannot deliver a packet");
    long wait_ns = head < tail ? ring[head % SLOTS].due_ns - now_ns() : SECOND_NS;
    struct timespec timeout = {wait_ns / SECOND_NS, wait_ns % SECOND_NS};
    if (wait_ns > 0) ppoll(&(struct pollfd){tun, POLLIN}, 1, &timeout, NULL);
  }
}

int main(int argc, char **argv) {
  if (argc < 3) errx(2, "usage: delay-line FOLDER COMMAND...");
  if (unshare(CLONE_NEWNET) < 0) err(1, "cannot make a network namespace, which needs root");
  struct ifreq device = {.ifr_name = "delay", .ifr_flags = IFF_TUN | IFF_NO_PI};
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (tun < 0 || ioctl(tun, TUNSETIFF, &device) < 0) err(1, "/dev/net/tun");
  if (system(ROUTING) != 0) errx(1, "cannot set up routing, which needs iproute2");

  int file = openat(open(argv[1], O_PATH | O_CLOEXEC), "round-trip-ms", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0 || ftruncate(file, sizeof(int)) < 0) err(1, "%s", argv[1]);
  int *round_trip_ms = mmap(NULL, sizeof(int), PROT_READ, MAP_SHARED, file, 0);
  if (round_trip_ms == MAP_FAILED) err(1, "mmap");

  pid_t child = fork();
  if (child < 0) err(1, "fork");
  if (child == 0) {
    // The command needs its network to shut down after Ctrl-C.
    signal(SIGINT, SIG_IGN);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setpriority(PRIO_PROCESS, 0, -10);
    forward(tun, round_trip_ms);
  }
  execvp(argv[2], argv + 2);
  err(1, "%s", argv[2]);
}
