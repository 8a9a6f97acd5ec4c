"""What can go wrong with an AMQP 1.0 peer."""


class Violation(AssertionError):
    """The peer broke a rule of the protocol."""


class Ended(Exception):
    """`how` is "detach", "end", "close", "sasl" or "socket". `condition` is None without an error."""

    def __init__(self, how, error=None):
        self.how = how
        self.condition = error and error.condition
        self.description = (error and error.description) or ""
        super().__init__(f"{how}: {self.condition} {self.description}")


def require(holds, rule):
    if not holds:
        raise Violation(rule)
