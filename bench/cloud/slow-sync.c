// slow-sync FOLDER PROGRAM [ARGUMENT...]
//
// Runs the program. Each fsync or fdatasync of it or its descendants first waits for as many milliseconds as the file
// FOLDER/PID says. It uses seccomp_unotify(2), because a preloaded library would not reach Go programs such as etcd.
#define _GNU_SOURCE
#include <err.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { MAX_CONCURRENT_SYNCS = 64, POLL_MS = 50 };

static const char *folder;
static int listener;
static pid_t child;

// The number on the first line that matches the format, or 0.
static int read_number(const char *path, const char *format) {
  FILE *file = fopen(path, "r");
  if (file == NULL) return 0;
  char line[256];
  int number = 0;
  while (fgets(line, sizeof line, file) != NULL && sscanf(line, format, &number) != 1) continue;
  fclose(file);
  return number;
}

// Rereads the delay while waiting, so that lowering it ends a hang.
static void delay(pid_t thread) {
  char path[4096];
  snprintf(path, sizeof path, "/proc/%d/status", thread);
  int pid = read_number(path, "Tgid: %d");
  snprintf(path, sizeof path, "%s/%d", folder, pid);
  for (int waited = 0, left; (left = read_number(path, "%d") - waited) > 0; waited += POLL_MS) {
    usleep(1000 * (left < POLL_MS ? left : POLL_MS));
    if (left <= POLL_MS) break;
  }
}

static void *serve(void *unused) {
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue; // the caller has died
    delay(call.pid);
    struct seccomp_notif_resp response = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
  }
  return unused;
}

static int intercept_syncs(void) {
  struct sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
  // WAIT_KILLABLE_RECV: Go's preemption signals must not restart a delay.
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
}

static void forward(int number) { kill(child, number); }

int main(int argc, char **argv) {
  if (argc < 3) errx(2, "usage: slow-sync FOLDER PROGRAM [ARGUMENT...]");
  folder = argv[1];
  if ((listener = intercept_syncs()) < 0) err(1, "seccomp (needs Linux 5.19)");
  if ((child = fork()) < 0) err(1, "fork");
  if (child == 0) {
    execvp(argv[2], argv + 2);
    err(1, "%s", argv[2]);
  }
  // Syncs fail once this process has ended, so it must outlive the program.
  signal(SIGINT, SIG_IGN);
  signal(SIGTERM, forward);
  pthread_t thread;
  for (int i = 0; i < MAX_CONCURRENT_SYNCS; i++) pthread_create(&thread, NULL, serve, NULL);
  int status;
  waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
