"""Prints the round trip to ADDRESS and PORT in milliseconds: the time of a TCP handshake, which the kernel answers."""

import socket
import sys

from meters import median_ms

print(median_ms(lambda: socket.create_connection((sys.argv[1], int(sys.argv[2]))).close()))
