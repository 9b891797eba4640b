"""
service.py HOST COMMAND...: does what raftcached-serve.socket and raftcached-serve.service do.

It holds port 11211, and restarts the command after a failure. SIGTERM stops the command in order,
and SIGKILL kills it. Either closes the port.
"""
import os
import shutil
import signal
import socket
import subprocess
import sys
import time

BACKLOG = 4096
RESTART_SECONDS = 0.2
FINAL_STATUSES = (0, 78)
PASS_SOCKET = 'rm -f "$RUNTIME_DIRECTORY/socket"; LISTEN_FDS=1 LISTEN_PID=$$ exec "$@" 3<&0 </dev/null'

host, *command = sys.argv[1:]
runtime_directory = os.environ["RUNTIME_DIRECTORY"]
shutil.rmtree(runtime_directory, ignore_errors=True)
os.mkdir(runtime_directory)
port = socket.create_server((host, 11211), backlog=BACKLOG)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    server = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "sh", "-c", PASS_SOCKET, "-", *command], stdin=port)
    try:
        if server.wait() in FINAL_STATUSES:
            break
    finally:
        server.terminate()
        server.wait()
    time.sleep(RESTART_SECONDS)
