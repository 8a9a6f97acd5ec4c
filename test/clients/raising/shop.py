"""Fails deep in its stack for each line `CAUSE|CUSTOMER|NUMBER` of its input.

It prints each trace with a NUL behind it. With an argument it catches nothing. The programs beside it do the same.
"""

import sys
import traceback
import urllib.error


class OutOfStock(Exception):
    pass


def charge(cause, customer, number):
    if cause == "duplicate":
        raise ValueError(f"Duplicate entry '{customer}' for key 'address'\n[SQL: INSERT {'column, ' * 200}]")
    if cause == "stock":
        raise OutOfStock(f"item {number} for {customer.split()[0]}@example.com")
    if cause == "bug":
        return int(customer)
    try:
        raise urllib.error.HTTPError("", int(cause), "refused", None, None)
    except OSError as error:
        raise RuntimeError(f"order {number} failed") from error


def descend(depth, order):
    # Python folds equal frames in a row.
    return (lambda: descend(depth - 1, order))() if depth else charge(*order)


for line in sys.stdin:
    order = line.strip().split("|")
    try:
        descend(20 + int(order[2]) % 7, order)
    except Exception:
        if sys.argv[1:]:
            raise
        print(traceback.format_exc(), end="\0")
