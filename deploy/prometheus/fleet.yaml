# Alerts for the scheduled `bellhop fleet` (docs/fleet.md, "Keep watch"). One failed run, as during a rollout, is not enough.
groups:
  - name: bellhop-fleet
    rules:
      - alert: BellhopFleetJobFails
        expr: >
          time() - (kube_cronjob_status_last_successful_time{cronjob="bellhop-fleet"}
            or kube_cronjob_created{cronjob="bellhop-fleet"}) > 35 * 60
        labels: { severity: warning }
        annotations:
          summary: A consumer may be unable to read claims. See the log of the latest bellhop-fleet pod.
      - alert: BellhopFleetUnitFails
        # While the unit runs, it does not count as failed.
        expr: max_over_time(node_systemd_unit_state{name="bellhop-fleet.service", state="failed"}[6m]) == 1
        for: 25m
        labels: { severity: warning }
        annotations:
          summary: A consumer may be unable to read claims. See `journalctl -u bellhop-fleet`.
