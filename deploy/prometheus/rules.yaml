# What somebody should look at, for Prometheus. `promtool check rules` and rules_test.yaml check it. Every alert names a
# section of its own that says what to do. severity: page wakes somebody, ticket can wait until the morning.
#
# The rules need no labels of your own. Most alerts are for one bellhop: `instance` (and `pod`, if scraping sets it).
#
# The series of a route or step may appear only when a sidecar first serves it, and increase() misses the count that a
# series is born with. So their alerts have a second half: a count above 0, in a series that some recent scrapes lacked.
#
# Four pages count failures: BellhopStoreFails, BellhopStoreUnavailable, BellhopPublishesFail and BellhopHopsFail. One
# of two conditions must hold for the time of `for`, and one failure meets neither for that long: failures keep coming,
# or there were two in a row. The recording rules at the top name these parts for each counter of failures:
#
#   rate1m           Failures per second in the last minute, or between the last two scrapes. It ends with its counter,
#                    so that a pod's last failures cannot start a page after the pod has gone.
#   at_last_success  The counter's value at the latest success. Without a success in two hours, it is the counter's
#                    lowest value in that time, or 0 if its series is that new.
#   in_a_row         The failures since then, or 0 if something has succeeded in the last two minutes.
#
# The line with ALERTS keeps a page that already fires, until its failures have stayed away for 12 minutes. Otherwise
# failures that come and go would page again and again. If you rename a page, rename it in that line too.
#
# Keep the recording rules in the alerts' group and above them, so that an alert sees the values of the same evaluation.
# They record 0 rather than nothing, because a series that ends while Prometheus restarts keeps its value for 5 minutes.
groups:
  - name: bellhop
    rules:
      - record: bellhop:upload_failures:rate1m
        expr: >-
          (rate(bellhop_offloads_total{result="failed"}[1m]) > 0
            or irate(bellhop_offloads_total{result="failed"}[2m]))
          and bellhop_offloads_total{result="failed"}
      - record: bellhop:upload_failures:at_last_success
        expr: >-
          last_over_time((bellhop_offloads_total{result="failed"} and ignoring (result)
            (bellhop_offloads_total{result="ok"} != bellhop_offloads_total{result="ok"} offset 1m))[2h:1m])
          or min_over_time(bellhop_offloads_total{result="failed"}[2h])
      - record: bellhop:upload_failures:in_a_row
        expr: >-
          (bellhop_offloads_total{result="failed"} - bellhop:upload_failures:at_last_success
            unless ignoring (result) increase(bellhop_offloads_total{result="ok"}[2m]) > 0)
          or 0 * bellhop_offloads_total{result="failed"}

      # A store that hangs is bypassed, and then only this counter rises.
      - record: bellhop:inline_fallbacks:rate1m
        expr: >-
          (rate(bellhop_inline_fallbacks_total[1m]) > 0
            or irate(bellhop_inline_fallbacks_total[2m]))
          and bellhop_inline_fallbacks_total
      - record: bellhop:inline_fallbacks:at_last_success
        expr: >-
          last_over_time((bellhop_inline_fallbacks_total and ignoring (result)
            (bellhop_offloads_total{result="ok"} != bellhop_offloads_total{result="ok"} offset 1m))[2h:1m])
          or min_over_time(bellhop_inline_fallbacks_total[2h])
      - record: bellhop:inline_fallbacks:in_a_row
        expr: >-
          (bellhop_inline_fallbacks_total - bellhop:inline_fallbacks:at_last_success
            unless ignoring (result) increase(bellhop_offloads_total{result="ok"}[2m]) > 0)
          or 0 * bellhop_inline_fallbacks_total

      # Any answer of the store is a success here, even that a payload is missing or corrupt.
      - record: bellhop:fetch_failures:rate1m
        expr: >-
          (rate(bellhop_restores_total{result="unavailable"}[1m]) > 0
            or irate(bellhop_restores_total{result="unavailable"}[2m]))
          and bellhop_restores_total{result="unavailable"}
      - record: bellhop:fetch_failures:at_last_success
        expr: >-
          last_over_time((bellhop_restores_total{result="unavailable"} and ignoring (result)
            (bellhop_restores_total{result=~"ok|missing|corrupt"}
            != bellhop_restores_total{result=~"ok|missing|corrupt"} offset 1m))[2h:1m])
          or min_over_time(bellhop_restores_total{result="unavailable"}[2h])
      - record: bellhop:fetch_failures:in_a_row
        expr: >-
          (bellhop_restores_total{result="unavailable"} - bellhop:fetch_failures:at_last_success
            unless ignoring (result) increase(bellhop_restores_total{result=~"ok|missing|corrupt"}[2m]) > 0)
          or 0 * bellhop_restores_total{result="unavailable"}

      - record: bellhop:publish_failures:rate1m
        expr: >-
          (rate(bellhop_publishes_total{outcome=~"nacked|refused"}[1m]) > 0
            or irate(bellhop_publishes_total{outcome=~"nacked|refused"}[2m]))
          and bellhop_publishes_total{outcome=~"nacked|refused"}
      - record: bellhop:publish_failures:at_last_success
        expr: >-
          last_over_time((bellhop_publishes_total{outcome=~"nacked|refused"} and ignoring (outcome)
            (bellhop_publishes_total{outcome=~"confirmed|unconfirmed|spooled"}
            != bellhop_publishes_total{outcome=~"confirmed|unconfirmed|spooled"} offset 1m))[2h:1m])
          or (0 * (count_over_time(bellhop_publishes_total{outcome=~"nacked|refused"}[2h])
            < ignoring (route, outcome) group_left () count_over_time(bellhop_broker_up[2h]))
            unless ignoring (outcome) bellhop_publishes_total{outcome=~"confirmed|unconfirmed|spooled"} > 0)
          or min_over_time(bellhop_publishes_total{outcome=~"nacked|refused"}[2h])
      - record: bellhop:publish_failures:in_a_row
        expr: >-
          (bellhop_publishes_total{outcome=~"nacked|refused"} - bellhop:publish_failures:at_last_success
            unless ignoring (outcome)
            increase(bellhop_publishes_total{outcome=~"confirmed|unconfirmed|spooled"}[2m]) > 0)
          or 0 * bellhop_publishes_total{outcome=~"nacked|refused"}

      - record: bellhop:hop_failures:rate1m
        expr: >-
          (rate(bellhop_hops_total{outcome=~"returned|refused"}[1m]) > 0
            or irate(bellhop_hops_total{outcome=~"returned|refused"}[2m]))
          and bellhop_hops_total{outcome=~"returned|refused"}
      - record: bellhop:hop_failures:at_last_success
        expr: >-
          last_over_time((bellhop_hops_total{outcome=~"returned|refused"} and ignoring (outcome)
            (bellhop_hops_total{outcome=~"forwarded|finished"}
            != bellhop_hops_total{outcome=~"forwarded|finished"} offset 1m))[2h:1m])
          or (0 * (count_over_time(bellhop_hops_total{outcome=~"returned|refused"}[2h])
            < ignoring (pipeline, step, outcome) group_left () count_over_time(bellhop_broker_up[2h]))
            unless ignoring (outcome) bellhop_hops_total{outcome=~"forwarded|finished"} > 0)
          or min_over_time(bellhop_hops_total{outcome=~"returned|refused"}[2h])
      - record: bellhop:hop_failures:in_a_row
        expr: >-
          (bellhop_hops_total{outcome=~"returned|refused"} - bellhop:hop_failures:at_last_success
            unless ignoring (outcome) increase(bellhop_hops_total{outcome=~"forwarded|finished"}[2m]) > 0)
          or 0 * bellhop_hops_total{outcome=~"returned|refused"}

      # The range joins failures that are ten minutes apart, even if Prometheus scrapes only once a minute.
      - record: bellhop:failures:increase12m
        expr: >-
          increase(bellhop_offloads_total{result="failed"}[12m])
          or increase(bellhop_inline_fallbacks_total[12m])
          or increase(bellhop_restores_total{result="unavailable"}[12m])
          or increase(bellhop_publishes_total{outcome=~"nacked|refused"}[12m])
          or increase(bellhop_hops_total{outcome=~"returned|refused"}[12m])

      # A spool keeps its id when its pod gets another name or address. This tells which pod had it last.
      - record: bellhop:spool:scraped_at
        expr: timestamp(bellhop_spool_stored_messages{id!=""})

      - alert: BellhopUnreachable
        # A target is a sidecar if it has answered as one in the last day. The job's name also finds one that never has:
        # it is `bellhop` in the manual, and `NAMESPACE/bellhop` with deploy/kubernetes/podmonitor.yaml.
        # A target behind a bad line may have the label bellhop_wait. Each range is that wait without the time of `for`.
        expr: >-
          (up{job=~"(.*/)?bellhop"} == 0
          or (up == 0 and on (instance, job) last_over_time(bellhop_build_info[1d])))
          unless max_over_time(up{bellhop_wait="30m"}[25m]) == 1
          unless max_over_time(up{bellhop_wait="1h"}[55m]) == 1
          unless max_over_time(up{bellhop_wait="4h"}[3h55m]) == 1
          unless max_over_time(up{bellhop_wait="12h"}[11h55m]) == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Prometheus cannot scrape bellhop at {{ $labels.instance }}"
          description: "If bellhop is down, its service cannot reach the broker. Otherwise check admin.tcp and the network,
            because this sidecar's other alerts cannot fire meanwhile."
          runbook: docs/troubleshooting.md#prometheus-cannot-scrape-a-sidecar
      - alert: BellhopBrokerDown
        # With `spool.when: always`, a cut link is normal, so the page comes after ten minutes.
        expr: bellhop_broker_up == 0 unless (bellhop_spool_always == 1 and max_over_time(bellhop_broker_up[8m]) == 1)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "bellhop at {{ $labels.instance }} reaches no broker"
          description: "For two minutes no broker has been reached. Clients wait in their handshake and are then cut off.
            Look at the broker first, then at the log's lines `session gets no broker` and `broker refuses bellhop's login`."
          runbook: docs/failures.md#the-broker-is-down
      - alert: BellhopLockedOut
        expr: bellhop_broker_locked_out == 1 and bellhop_broker_up == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "bellhop at {{ $labels.instance }} gets no new connections to the broker"
          description: "Old connections still work, but new clients are refused. `bellhop status` has the cause, such as an
            expired certificate or a changed password."
          runbook: docs/failures.md#the-broker-refuses-new-connections
      - alert: BellhopBrokerBlocks
        expr: bellhop_broker_blocked > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The broker takes no publishes from {{ $value }} connections of bellhop at {{ $labels.instance }}"
          description: "The broker has a memory or disk alarm. Free memory or disk there; publishing then continues."
          runbook: docs/failures.md#the-broker-has-an-alarm
      - alert: BellhopStoreFails
        # A store has one page at a time, for uploads or for fallbacks. The one that already fires takes precedence.
        expr: >-
          (bellhop:failures:increase12m > 0 and on (job, instance, store, result)
            ALERTS{alertname="BellhopStoreFails", alertstate="firing"})
          or ignoring (result) (bellhop:upload_failures:rate1m > 0 or bellhop:upload_failures:in_a_row >= 2)
          or ignoring (result) (bellhop:inline_fallbacks:rate1m > 0 or bellhop:inline_fallbacks:in_a_row >= 2)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Store {{ $labels.store }} takes no payloads from bellhop at {{ $labels.instance }}"
          description: "Publishes with large bodies are nacked, or go through the broker with inline_fallback. The log
            says why: mount the store, free its disk, or repair its network or credentials."
          runbook: docs/failures.md#the-store-cannot-be-written
      - alert: BellhopStoreUnavailable
        expr: >-
          (bellhop:failures:increase12m > 0 and on (job, instance, store, result)
            ALERTS{alertname="BellhopStoreUnavailable", alertstate="firing"})
          or bellhop:fetch_failures:rate1m > 0 or bellhop:fetch_failures:in_a_row >= 2
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "bellhop at {{ $labels.instance }} cannot read from store {{ $labels.store }}"
          description: "Deliveries wait for the store, and are parked after consume.hold_max. Repair the store before that,
            and they continue by themselves."
          runbook: docs/failures.md#the-store-cannot-be-read
      - alert: BellhopHolds
        expr: bellhop_held_deliveries > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} deliveries wait at bellhop at {{ $labels.instance }}"
          description: "Their store cannot be read, no identity opens them, or the configuration lacks their step: the log's
            line `delivery held` says which. They are parked after consume.hold_max."
          runbook: docs/troubleshooting.md#deliveries-are-held
      - alert: BellhopWaits
        # BellhopHolds has the deliveries. The range bridges the gap after consume.hold_max has requeued a retry.
        expr: max_over_time(bellhop_held_messages{kind!="delivery"}[1m]) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Messages wait for the broker or a store at bellhop at {{ $labels.instance }}: {{ $labels.kind }}"
          description: "The first lines of `bellhop status`, and the log's line `still waiting`, say what waits, for what, and
            since when."
          runbook: docs/troubleshooting.md#something-is-waiting
      - alert: BellhopPublishesDropped
        expr: increase(bellhop_publishes_dropped_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} dropped publishes without a nack"
          description: "Their channel or connection ended first. They are lost unless their publisher uses confirms. The log's
            lines `publish dropped` have their ids, and the line before them has the cause."
          runbook: docs/troubleshooting.md#publishes-are-dropped
      - alert: BellhopPublishesForbidden
        expr: increase(bellhop_forbidden_publishes_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The broker refuses publishes from bellhop at {{ $labels.instance }} with 403"
          description: "Their user lacks a permission. `bellhop status` names the exchange and the permission while this
            alert fires, and the log's line `channel closed by the broker` has them afterwards."
          runbook: docs/troubleshooting.md#publishes-are-forbidden
      - alert: BellhopRefusesConnections
        expr: increase(bellhop_sessions_refused_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "bellhop at {{ $labels.instance }} refuses connections at limits.{{ $labels.limit }}"
          description: "Raise that limit and reload, or find the client that leaks connections: `bellhop status` lists them."
          runbook: docs/failures.md#the-sidecar-has-too-many-connections
      - alert: BellhopRunsEndEarly
        # An undo is a pipeline's own answer to a failure, and leaves nothing behind at its step.
        expr: increase(bellhop_runs_ended_early_total{reason=~"kept|rejected|acknowledged"}[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Runs left their route before its end at bellhop at {{ $labels.instance }}: {{ $labels.reason }}"
          description: "kept: they are in <queue>.dlq or <queue>.parked. rejected: the queue's dead-letter exchange has them, if
            there is one. acknowledged: a worker acknowledged before any hop. An ordinary consumer needs `advance: ack`."
          runbook: docs/troubleshooting.md#a-run-ends-early
      - alert: BellhopClaimsAge
        # Subtracting first keeps rounding errors from firing it.
        expr: increase((bellhop_claim_age_ratio_count - ignoring (le) bellhop_claim_age_ratio_bucket{le="0.5"})[10m:1m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "claims reach bellhop at {{ $labels.instance }} after half the retention of store {{ $labels.store }}"
          description: "A longer backlog would lose payloads. Raise the store's retention, or add consumers."
          runbook: docs/stores.md#retention
      - alert: BellhopStoreFills
        # The forecast needs a disk that is half full, or each burst of payloads would fire it. It looks ahead four
        # times as far as it has samples, since a new pod has too few to tell a burst from a trend.
        expr: >-
          bellhop_store_free_bytes <= 0.1 * bellhop_store_size_bytes
          or bellhop_store_free_inodes_ratio <= 0.1
          or (bellhop_store_free_bytes < 0.5 * bellhop_store_size_bytes
          and ((predict_linear(bellhop_store_free_bytes[1h], 4 * 3600) < 0 and bellhop_store_free_bytes offset 1h)
          or (predict_linear(bellhop_store_free_bytes[1h], 3600) < 0 and bellhop_store_free_bytes offset 15m)))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The disk of store {{ $labels.store }} at {{ $labels.instance }} is 90 % full, or will be full in 4 hours"
          description: "A full store nacks publishes. `bellhop stores` shows what it holds. Enlarge the disk, or sweep it."
          runbook: docs/stores.md#room
      - alert: BellhopParks
        expr: increase(bellhop_parked_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} parked messages: {{ $labels.reason }}"
          description: "They are in the queue <queue>.parked, with the reason in a header. `bellhop peek` shows them; fix the
            cause, then `bellhop replay` sends them back."
          runbook: docs/troubleshooting.md#parked-messages
      - alert: BellhopKeepsMessages
        # It needs RabbitMQ's own metrics for each queue. Narrow both patterns if other teams use these suffixes.
        expr: >-
          max by (namespace, job, vhost, queue) (rabbitmq_detailed_queue_messages{queue=~".+[.](parked|dlq|failed)"}
          or rabbitmq_queue_messages{queue=~".+[.](parked|dlq|failed)"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Queue {{ $labels.queue }} in virtual host {{ $labels.vhost }} holds failed messages: {{ $value }}"
          description: "`bellhop peek` shows why. Fix the cause, then run `bellhop replay` or `bellhop discard`."
          runbook: docs/on-call.md#count-the-reasons
      - alert: BellhopStepStalls
        # It needs RabbitMQ's own metrics for each queue, and those of the workers' sidecars. Any answer of a worker is
        # progress, unless the step is looping. If your workers always run, and no job takes 8 minutes, make it a page.
        # A timeout or a lost worker is no answer.
        # A looping message is seldom ready, so it counts while a worker has it too. If a sidecar's step_info has no
        # vhost, or one in which the broker lacks the queue, that sidecar's progress counts in all virtual hosts.
        expr: >-
          (max by (namespace, job, vhost, queue) (rabbitmq_detailed_queue_messages_ready or rabbitmq_queue_messages_ready) > 0
            and on (queue) last_over_time(bellhop_step_info[1h])
          or max by (namespace, job, vhost, queue) (rabbitmq_detailed_queue_messages or rabbitmq_queue_messages) > 0
            and on (vhost, queue) (bellhop_step_info and on (job, instance, pipeline, step) bellhop_step_looping == 1))
          unless on (vhost, queue) (last_over_time(bellhop_step_info[5m]) and on (job, instance, pipeline, step) (
            increase(bellhop_hops_total{outcome=~"forwarded|finished"}[3m]) > 0
            or (increase(bellhop_step_answers_total[3m]) > 0
            unless bellhop_step_looping == 1)))
          unless on (queue) ((last_over_time(bellhop_step_info[5m])
            unless on (vhost, queue) (rabbitmq_detailed_queue_messages_ready or rabbitmq_queue_messages_ready))
            and on (job, instance, pipeline, step) (
            increase(bellhop_hops_total{outcome=~"forwarded|finished"}[3m]) > 0
            or (increase(bellhop_step_answers_total[3m]) > 0
            unless bellhop_step_looping == 1)))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} messages wait in queue {{ $labels.queue }}, and its step makes no progress"
          description: "Its workers are absent, hang, time out or requeue one message for ever, or their sidecar waits for a
            store or the broker. `bellhop status` at a worker's sidecar says which."
          runbook: docs/troubleshooting.md#a-step-makes-no-progress
      - alert: BellhopRetriesExhausted
        # After the last attempt a message is dead-lettered, or starts an undo.
        expr: >-
          increase(bellhop_dead_letters_total{reason=~"exhausted|expired"}[10m])
          + increase(bellhop_undos_total{reason=~"exhausted|expired"}[10m]) > 0
          or (bellhop_dead_letters_total{reason=~"exhausted|expired"} + bellhop_undos_total > 0
          and count_over_time(bellhop_undos_total{reason=~"exhausted|expired"}[10m])
          < ignoring (pipeline, step, reason) group_left () count_over_time(bellhop_broker_up[10m]))
        labels: { severity: ticket }
        annotations:
          summary: >-
            Messages used up their retries {{ if eq $labels.step "(other)" }}in a queue of bellhop at
            {{ $labels.instance }}{{ else }}at step {{ $labels.step }} of {{ $labels.pipeline }}{{ end }}
          description: >-
            {{ if eq $labels.step "(other)" }}They are in <queue>.dlq. `bellhop status` at that sidecar names the queue
            under DEAD LETTERS, as does its log's line `message dead-lettered`.{{ else }}They are in <queue>.dlq, or their
            runs are undone and end in <pipeline>.failed. `bellhop status` names the queue.{{ end }} `bellhop peek` shows
            the last reason; fix the cause, then run `bellhop replay`.
          runbook: docs/on-call.md#replay-a-group
      - alert: BellhopWorkersFail
        expr: >-
          increase(bellhop_retries_total{reason=~"worker lost|timeout"}[10m]) > 0
          or (bellhop_retries_total{reason=~"worker lost|timeout"} > 0
          and count_over_time(bellhop_retries_total{reason=~"worker lost|timeout"}[10m])
          < ignoring (pipeline, step, reason) group_left () count_over_time(bellhop_broker_up[10m]))
        labels: { severity: ticket }
        annotations:
          summary: >-
            {{ if eq $labels.step "(other)" }}Consumers of a queue of bellhop at {{ $labels.instance }}{{ else }}Workers of
            step {{ $labels.step }} of {{ $labels.pipeline }}{{ end }} crash or hang: {{ $labels.reason }}
          description: "A message ended its worker twice, or was not settled within its `timeout`, and is retried. In the log
            of bellhop at {{ $labels.instance }}, the line `message retried` names the queue. The worker's log should have
            the cause."
          runbook: docs/failures.md#a-worker-fails-crashes-or-hangs
      - alert: BellhopEventsDropped
        expr: increase(bellhop_run_events_total{result="dropped"}[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} dropped events of tracked runs"
          description: "The runs go on, but their histories have gaps. The log says why the stream bellhop.runs did not take
            them: mostly a missing permission, an alarm, or a broker that was away."
          runbook: docs/troubleshooting.md#a-runs-history-has-gaps
      - alert: BellhopPublishesFail
        expr: >-
          (bellhop:failures:increase12m > 0 and on (job, instance, route, outcome)
            ALERTS{alertname="BellhopPublishesFail", alertstate="firing"})
          or bellhop:publish_failures:rate1m > 0 or bellhop:publish_failures:in_a_row >= 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Publishes on route {{ $labels.route }} are {{ $labels.outcome }} at bellhop at {{ $labels.instance }}"
          description: "refused: by bellhop, and the log's line `publish refused` says why. nacked: by the broker, for example
            because a queue is full."
          runbook: docs/troubleshooting.md#publishes-are-nacked
      - alert: BellhopHopsFail
        expr: >-
          (bellhop:failures:increase12m > 0 and on (job, instance, pipeline, step, outcome)
            ALERTS{alertname="BellhopHopsFail", alertstate="firing"})
          or bellhop:hop_failures:rate1m > 0 or bellhop:hop_failures:in_a_row >= 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: >-
            Results {{ if eq $labels.step "(other)" }}at bellhop at {{ $labels.instance }}{{ else }}of step
            {{ $labels.step }} of {{ $labels.pipeline }}{{ end }} do not reach the next step
          description: "The input goes back to its worker. Mostly the next step's queue does not exist: `bellhop check --broker`
            says what is missing, the log's line `hop failed` which message it was."
          runbook: docs/troubleshooting.md#a-hop-is-nacked
      - alert: BellhopFailuresRecur
        # `for` is 8 minutes longer than the range, so a shorter burst cannot fire it. A sidecar gets one ticket for all
        # kinds of failures, because a failed upload is also a refused publish or a fallback.
        expr: sum without (store, result, route, pipeline, step, outcome) (bellhop:failures:increase12m) > 0
        for: 20m
        labels: { severity: ticket }
        annotations:
          summary: "Uploads, fetches, publishes or hops fail again and again at bellhop at {{ $labels.instance }}"
          description: "Others may succeed, so `bellhop status` may show no problem. The query
            `bellhop:failures:increase12m > 0` names the store, route or step, and the log says why."
          runbook: docs/troubleshooting.md#failures-keep-recurring
      - alert: BellhopSpoolWaits
        # With `spool.when: always`, an old backlog is normal as long as it drains.
        expr: >-
          (bellhop_spool_oldest_seconds > 600 unless bellhop_spool_always == 1)
          or (max without (waits_for) (bellhop_spool_stalled_seconds) > 600 and bellhop_spool_always == 1)
        labels: { severity: page }
        annotations:
          summary: "Messages wait in the spool of bellhop at {{ $labels.instance }}"
          description: "For ten minutes they have been on one disk only. `bellhop status` says whether they wait for the broker
            or for an upload, and the log says why."
          runbook: docs/spool.md#monitoring
      - alert: BellhopSpoolFills
        # The room is what both spool.max_bytes and the disk allow. The third condition finds an empty spool on a full disk.
        expr: >-
          bellhop_spool_bytes > 0.75 * bellhop_spool_max_bytes
          or bellhop_spool_bytes > 3 * bellhop_spool_room_bytes
          or (bellhop_spool_room_bytes < 16 * 1024 * 1024
          and bellhop_spool_bytes + bellhop_spool_room_bytes < bellhop_spool_max_bytes)
          or min_over_time(bellhop_spool_payloads_refused[2m]) == 1
        labels: { severity: page }
        annotations:
          summary: "The spool of bellhop at {{ $labels.instance }} is three quarters full, or its disk is nearly full"
          description: "At 90 % of spool.max_bytes publishers are blocked, and a full disk nacks them. With `spool.when: always`,
            large publishes are nacked from 64 MiB of free disk space on. Repair the broker if it is down. `bellhop status` says
            whether to make room on the disk, or to raise spool.max_bytes and reload."
          runbook: docs/troubleshooting.md#the-spool-fills-up
      - alert: BellhopSpoolFails
        expr: bellhop_spool_failing > 0 or bellhop_spool_damaged_files > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The disk under the spool of bellhop at {{ $labels.instance }} fails"
          description: "It is full or cannot be written, or a file is damaged. `bellhop status` says which."
          runbook: docs/spool.md#disk-and-host-failures
      - alert: BellhopSpoolGone
        # With `spool.when: always`, some messages are nearly always passing through, so the ticket needs one that had
        # waited for 5 s, or was set aside.
        expr: >-
          last_over_time(bellhop_spool_stored_messages{id!=""}[1d]) > 0
          and topk by (id) (1, last_over_time(bellhop:spool:scraped_at[1d]))
          unless on (id) bellhop_spool_stored_messages
          unless ignoring (id) (last_over_time(bellhop_spool_always[1d]) == 1
          and last_over_time(bellhop_spool_oldest_seconds[1d]) < 5
          and last_over_time(bellhop_spool_set_aside_messages[1d]) == 0)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} has gone or is cut off, and its spool still held {{ $value }} messages"
          description: "Their publishers got confirms, but the messages may be only on that sidecar's disk, so keep the disk. If
            the line to the sidecar is cut, repair it, and the spool drains by itself. If the sidecar was stopped or scaled
            down, run it again until the spool is empty. This ticket ends by itself after a day."
          runbook: docs/troubleshooting.md#a-spool-has-gone
      - alert: BellhopSpoolSetsAside
        expr: bellhop_spool_set_aside_messages > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} messages are set aside at bellhop at {{ $labels.instance }}"
          description: "`bellhop spool list --set-aside` says why. Fix the cause, then run `bellhop spool retry`."
          runbook: docs/spool.md#set-aside-messages
      - alert: BellhopNotReloaded
        expr: bellhop_config_last_reload_successful == 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} could not load its changed configuration"
          description: "The old configuration is still in use. `bellhop reload` prints what is wrong and where. bellhop
            would not start with the file as it is."
          runbook: docs/operations.md#reloading
      - alert: BellhopPipelinesDiffer
        # Namespaces are taken for separate installations. Remove that label if a pipeline's services span several, or
        # replace it with the one that tells your installations apart.
        expr: count by (namespace, pipeline) (count by (namespace, pipeline, rules) (bellhop_pipeline_info)) > 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Sidecars have {{ $value }} different versions of pipeline {{ $labels.pipeline }}"
          description: "The label `rules` of bellhop_pipeline_info shows which sidecar has which, as does `bellhop status`.
            Give all the same included file, and reload those that lack admin.watch."
          runbook: docs/kubernetes.md#one-file-for-all-services
      - alert: BellhopRestarts
        expr: changes(process_start_time_seconds[30m]) > 2 and on (instance, job) bellhop_build_info
        labels: { severity: page }
        annotations:
          summary: "bellhop at {{ $labels.instance }} was started {{ $value }} times in half an hour"
          description: "Every start cuts its clients off. The log's last lines before each start say why it ended. If they
            do not, the kernel probably killed it for lack of memory."
          runbook: docs/troubleshooting.md#a-sidecar-keeps-restarting
      - alert: BellhopMemory
        # 80 % of the limit in deploy/kubernetes/component/sidecar.yaml (512Mi). Change both together.
        expr: process_resident_memory_bytes > 0.8 * 512 * 1024 * 1024 and on (instance, job) bellhop_build_info
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} uses {{ $value | humanize1024 }}B of 512 MiB"
          description: "At the limit the kernel ends it. Raise the limit, or lower limits.sessions or limits.inflight_bytes."
          runbook: docs/install.md#sizing
      - alert: BellhopScratchGrows
        expr: bellhop_scratch_bytes > 2 * 1024 * 1024 * 1024
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "bellhop at {{ $labels.instance }} has {{ $value | humanize1024 }}B in scratch files"
          description: "Deliveries wait for a store, or an S3 store is slow. At 4 GiB bellhop reads no more from the broker, or
            nacks uploads. Repair the store; set a prefetch; see that TMPDIR has room."
          runbook: docs/troubleshooting.md#scratch-files-grow
      - alert: BellhopLogLost
        expr: increase(bellhop_log_lines_dropped_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Lines of the log of bellhop at {{ $labels.instance }} were dropped"
          description: "Whatever reads its standard error is too slow. Nothing else waits for it."
          runbook: docs/operations.md#logs
