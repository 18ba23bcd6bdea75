// A library for LD_PRELOAD that models how Linux treats a failed sync.
//
// The server's log plays the kernel's cache, and the file "disk" gets a copy of each write. While
// the file "failing" exists, syncs fail and writes are not copied. No later sync makes up for them.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_failing(void) { return access("failing", F_OK) == 0; }

ssize_t write(int fd, const void *bytes, size_t count) {
    ssize_t written = syscall(SYS_write, fd, bytes, count);
    if (written <= 0 || fd <= STDERR_FILENO || is_failing()) return written;
    off_t end = lseek(fd, 0, SEEK_CUR);
    if (end < 0) return written; // a socket
    int disk = open("disk", O_WRONLY | O_CREAT, 0600);
    if (pwrite(disk, bytes, written, end - written) != written) abort();
    close(disk);
    return written;
}

int fdatasync(int fd) {
    if (!is_failing()) return syscall(SYS_fdatasync, fd);
    errno = EIO;
    return -1;
}
