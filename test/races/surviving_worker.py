"""Plays a worker's program through faults. It does what the manual asks of a worker that must lose nothing."""

from survivor import Survivor
from worker_player import WorkerPlayer


class SurvivingWorker(Survivor, WorkerPlayer):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.nacks = 0

    def work(self, life, deliveries, outcome, style, settle):
        """A hop on another connection may fail alone, so its input is acknowledged only after its confirm."""
        if outcome != "ack" or style != 3 and life.mode != "tx":
            return super().work(life, deliveries, outcome, style, settle)
        side, nacks = self.side(), self.nacks

        def settle_if_confirmed(unsettled):
            self.wait(lambda: side.close or len(side.confirmed) == len(side.published), "the hops' confirms")
            if not side.close and self.nacks == nacks:
                settle(unsettled)
            elif not life.close:
                self.do_close(life.slot)
        self.work_with(side, life, deliveries, outcome, style, settle_if_confirmed)

    def get_ids(self, slot, word):
        """Gets a message, and returns the ids of all that the slot holds."""
        life = self.life(slot)
        self.do_get(slot, word, False)
        return [each.id for each in life.held]

    def on_confirm(self, run, is_ack):
        self.nacks += not is_ack
        super().on_confirm(run, is_ack)

    def on_proof(self, life):
        """A later answer on its channel does not prove a publish without confirms any more."""
        if life.mode == "tx":
            super().on_proof(life)
