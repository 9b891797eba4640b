/*
 * Returns each packet to the TUN device "wire" after a delay, as netem would, which some kernels lack.
 * Each line of the input sets the delay in nanoseconds, and is confirmed with an empty line.
 * The program ends with its input.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { SLOTS = 2048, NS_PER_S = 1000000000 };

static struct packet {
  int64_t due_ns;
  ssize_t size;
  char bytes[65536];
} ring[SLOTS];
static unsigned received, sent;
static int64_t delay_ns;

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * NS_PER_S + now.tv_nsec;
}

static void read_delay(void) {
  char line[32] = {0};
  if (read(STDIN_FILENO, line, sizeof line - 1) <= 0) exit(0);
  delay_ns = atoll(line);
  if (write(STDOUT_FILENO, "\n", 1) < 0) err(1, "cannot confirm the delay");
}

static void receive_packets(int tun) {
  for (; received - sent < SLOTS; received++) {
    struct packet *packet = &ring[received % SLOTS];
    packet->size = read(tun, packet->bytes, sizeof packet->bytes);
    if (packet->size <= 0) return;
    packet->due_ns = now_ns() + delay_ns;
  }
}

static void send_due_packets(int tun) {
  for (; sent != received; sent++) {
    struct packet *packet = &ring[sent % SLOTS];
    if (packet->due_ns > now_ns()) return;
    if (write(tun, packet->bytes, packet->size) < 0) err(1, "cannot send a packet");
  }
  /* The first slots are still in the CPU's cache. */
  received = sent = 0;
}

int main(void) {
  int tun = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  struct ifreq device = {.ifr_name = "wire", .ifr_flags = IFF_TUN | IFF_NO_PI};
  if (tun < 0 || ioctl(tun, TUNSETIFF, &device) != 0) err(1, "cannot open the TUN device");
  /* By default, a timer may be 50 microseconds late. */
  prctl(PR_SET_TIMERSLACK, 1);
  for (;;) {
    struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {tun, POLLIN, 0}};
    int64_t wait_ns = sent == received ? NS_PER_S : ring[sent % SLOTS].due_ns - now_ns();
    struct timespec timeout = {wait_ns / NS_PER_S, wait_ns % NS_PER_S};
    if (wait_ns > 0) ppoll(inputs, 2, &timeout, NULL);
    if (inputs[0].revents) read_delay();
    receive_packets(tun);
    send_due_packets(tun);
  }
}
