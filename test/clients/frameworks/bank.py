"""What the Python workers share. Their arguments: a URL, a queue and the ledger's path."""

import os
import signal
import sys

url, queue, ledger = sys.argv[1:]


def attempt(order):
    """Notes and does the next of the order's acts, of which the last repeats. Returns it unless it fails."""
    with open(ledger, "r+") as file:
        tries = sum(line.split()[0] == order["name"] for line in file)
        act = order["acts"][:tries + 1][-1]
        print(order["name"], act, file=file)
    if act == "die":
        os.killpg(0, signal.SIGKILL)
    if act == "fail":
        raise ConnectionError("the bank is away")
    return act
