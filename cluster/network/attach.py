"""Connects a program's stdin and stdout with the router, then runs it: `attach.py SOCKET NODE PROGRAM ARGUMENT…`.

It replaces itself by the program, which keeps its pid. So signals to the node reach the program itself.
"""

import os
import socket
import sys


def main() -> None:
    path, node, *program = sys.argv[1:]
    with socket.socket(socket.AF_UNIX) as router:
        router.connect(path)
        socket.send_fds(router, [f"{node} {os.getpid()}".encode()], [2])
        _, pipes, _, _ = socket.recv_fds(router, 1, 2)
    for number, pipe in enumerate(pipes):
        os.dup2(pipe, number)
        os.close(pipe)
    try:
        os.execvp(program[0], program)
    except OSError as error:
        sys.exit(f"Error: {program[0]} could not be started: {error.strerror}")


if __name__ == "__main__":
    main()
