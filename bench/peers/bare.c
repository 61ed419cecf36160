// Answers every HTTP request with the bytes of its standard input. Usage: bare ADDRESS PORT
//
// One thread with one read and one write for each request. It parses nothing but the empty line that ends a request.

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

// All are well above what the benchmark needs.
enum { BYTES_MAX = 4096, SOCKETS_MAX = 1024 };

static char answer[BYTES_MAX];
static size_t answer_length;
// For each socket, the last four bytes received.
static uint32_t tails[SOCKETS_MAX];

static void add(int poller, int fd) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    if (fd >= SOCKETS_MAX || epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event)) err(1, "adding socket %d", fd);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    tails[fd] = 0;
}

static void serve(int fd) {
    unsigned char request[BYTES_MAX];
    ssize_t length = recv(fd, request, sizeof request, 0);
    if (length <= 0) close(fd);
    for (ssize_t i = 0; i < length; i++) {
        tails[fd] = tails[fd] << 8 | request[i];
        if (tails[fd] == 0x0d0a0d0a) send(fd, answer, answer_length, MSG_NOSIGNAL);
    }
}

int main(int argc, char **argv) {
    if (argc != 3) errx(2, "usage: bare ADDRESS PORT");
    answer_length = fread(answer, 1, sizeof answer, stdin);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[2]))};
    address.sin_addr.s_addr = inet_addr(argv[1]);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, SOCKETS_MAX)) err(1, "listening");
    int poller = epoll_create1(0);
    add(poller, listener);
    for (;;) {
        struct epoll_event events[SOCKETS_MAX];
        int count = epoll_wait(poller, events, SOCKETS_MAX, -1);
        for (int i = 0; i < count; i++) {
            if (events[i].data.fd == listener) add(poller, accept(listener, NULL, NULL));
            else serve(events[i].data.fd);
        }
    }
}
