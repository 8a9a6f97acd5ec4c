"""Plays each program of AMQP 1.0 clients directly and through bellhop, and compares the two runs."""

from amqp10_arena import ClientsArena
from amqp10_generator import generate
from amqp10_player import ClientsPlayer, KnownFault
from player import Fault, require
from support import amqp, amqp10
from trials import Failure, Trials


def client_programs(first_seed, count):
    """Those with an odd seed meet faults."""
    return [generate(seed, seed % 2 == 1) for seed in range(first_seed, first_seed + count)]


class ClientTrials(Trials):
    def _setup_of(self, program):
        return ClientsArena, *super()._setup_of({**program, "kind": "+faults"})[1:]

    def play(self, program):
        setup = self._setup_of(program)
        arena, summaries = self._arena(setup), []
        try:
            for where, address in ("directly", arena.relay.address), ("through bellhop", arena.daemon.socket):
                player = ClientsPlayer(arena, address, program, self.patience_s)
                summaries.append(player.play())
            direct, through = summaries
            differences = {key: (direct[key], through[key]) for key in direct.keys() & through.keys()
                           if direct[key] != through[key]}
            require(not differences, "differs from direct", differences)
        except KnownFault as known:
            arena.known_faults[str(known)] += 1
            arena.reset()
            arena.purge()
        except (Fault, amqp.AmqpError, amqp10.Ended, amqp10.Violation, OSError) as error:
            history = "".join(" ".join(map(str, line)) + "\n" for line in player.trace) + arena.history()
            arena.reset()
            arena.purge()
            return Failure(program, getattr(error, "kind", type(error).__name__), f"{where}: {error!r}", history)
        finally:
            self.idle[setup].append(arena)
