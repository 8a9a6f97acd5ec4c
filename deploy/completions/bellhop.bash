# Written by deploy/manual/write from what `bellhop --help` says.

_bellhop() {
  local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} command= options= values= kind=words i
  # `--config=FILE` is three words.
  if [[ $word == = ]]; then
    word=
  elif [[ $before == = ]]; then
    before=${COMP_WORDS[COMP_CWORD - 2]}
  fi
  for ((i = 1; i < COMP_CWORD; i++)); do
    case ${COMP_WORDS[i]} in
      init | check | explain | topology | doctor | keygen | run | reload | drain | log-level | status | health | pipelines | runs | tap | fleet | peek | where | replay | discard | spool | stores | sweep | erase | publish | receive | work | version | help) command=${COMP_WORDS[i]}; break ;;
    esac
  done
  # What comes after an option that has a value, or else as a command's argument.
  case $command:$before in
    init:-c|init:--config) kind=value-files ;;
    init:--broker) kind=value-nothing ;;
    init:--store) kind=value-folders ;;
    init:--listen|init:--socket) kind=value-files ;;
    check:-c|check:--config) kind=value-files ;;
    check:--socket) kind=value-files ;;
    check:--tests) kind=value-files ;;
    check:--against) kind=value-files ;;
    explain:-c|explain:--config) kind=value-files ;;
    explain:--socket) kind=value-files ;;
    explain:--queue) kind=value-nothing ;;
    explain:--exchange) kind=value-nothing ;;
    explain:--key|explain:--routing-key) kind=value-nothing ;;
    explain:--route) kind=value-nothing ;;
    explain:-H|explain:--header) kind=value-nothing ;;
    explain:--size) kind=value-nothing ;;
    topology:-c|topology:--config) kind=value-files ;;
    topology:--socket) kind=value-files ;;
    topology:--vhost) kind=value-nothing ;;
    topology:--format) kind=value-nothing ;;
    topology:--cluster) kind=value-nothing ;;
    doctor:-c|doctor:--config) kind=value-files ;;
    doctor:--socket) kind=value-files ;;
    doctor:--broker) kind=value-nothing ;;
    doctor:--store) kind=value-folders ;;
    doctor:--listen) kind=value-files ;;
    keygen:-c|keygen:--config) kind=value-files ;;
    keygen:--socket) kind=value-files ;;
    run:-c|run:--config) kind=value-files ;;
    run:--broker) kind=value-nothing ;;
    run:--store) kind=value-folders ;;
    run:--listen|run:--socket) kind=value-files ;;
    reload:-c|reload:--config) kind=value-files ;;
    reload:--socket) kind=value-files ;;
    drain:-c|drain:--config) kind=value-files ;;
    drain:--socket) kind=value-files ;;
    log-level:-c|log-level:--config) kind=value-files ;;
    log-level:--socket) kind=value-files ;;
    status:-c|status:--config) kind=value-files ;;
    status:--socket) kind=value-files ;;
    health:-c|health:--config) kind=value-files ;;
    health:--socket) kind=value-files ;;
    pipelines:-c|pipelines:--config) kind=value-files ;;
    pipelines:--socket) kind=value-files ;;
    pipelines:--vhost) kind=value-nothing ;;
    runs:-c|runs:--config) kind=value-files ;;
    runs:--socket) kind=value-files ;;
    runs:--pipeline) kind=value-nothing ;;
    runs:--since) kind=value-nothing ;;
    runs:--stuck) kind=value-nothing ;;
    runs:--expect-failure) kind=value-nothing ;;
    runs:--timeout) kind=value-nothing ;;
    runs:-n|runs:--limit) kind=value-nothing ;;
    runs:--vhost) kind=value-nothing ;;
    tap:-c|tap:--config) kind=value-files ;;
    tap:--socket) kind=value-files ;;
    tap:--route) kind=value-nothing ;;
    tap:-n|tap:--limit) kind=value-nothing ;;
    fleet:-c|fleet:--config) kind=value-files ;;
    fleet:--socket) kind=value-files ;;
    fleet:--management) kind=value-nothing ;;
    fleet:--vhost) kind=value-nothing ;;
    fleet:--exchange) kind=value-nothing ;;
    fleet:--key|fleet:--routing-key) kind=value-nothing ;;
    fleet:--queue) kind=value-nothing ;;
    fleet:--trust) kind=value-nothing ;;
    fleet:--trust-matching) kind=value-nothing ;;
    peek:-c|peek:--config) kind=value-files ;;
    peek:--socket) kind=value-files ;;
    peek:--reason) kind=value-nothing ;;
    peek:--group) kind=value-nothing ;;
    peek:--id) kind=value-nothing ;;
    peek:--older-than) kind=value-nothing ;;
    peek:--match) kind=value-nothing ;;
    peek:-n|peek:--limit) kind=value-nothing ;;
    peek:--vhost) kind=value-nothing ;;
    peek:--offset) kind=value-words values='first last next' ;;
    peek:--save) kind=value-folders ;;
    where:-c|where:--config) kind=value-files ;;
    where:--socket) kind=value-files ;;
    where:--reason) kind=value-nothing ;;
    where:--group) kind=value-nothing ;;
    where:--id) kind=value-nothing ;;
    where:--older-than) kind=value-nothing ;;
    where:--match) kind=value-nothing ;;
    where:--queue) kind=value-nothing ;;
    where:-n|where:--limit) kind=value-nothing ;;
    where:--vhost) kind=value-nothing ;;
    where:--offset) kind=value-words values='first last next' ;;
    where:--xxh128) kind=value-nothing ;;
    replay:-c|replay:--config) kind=value-files ;;
    replay:--socket) kind=value-files ;;
    replay:--reason) kind=value-nothing ;;
    replay:--group) kind=value-nothing ;;
    replay:--id) kind=value-nothing ;;
    replay:--older-than) kind=value-nothing ;;
    replay:--match) kind=value-nothing ;;
    replay:--from) kind=value-folders ;;
    replay:--to) kind=value-nothing ;;
    replay:--step) kind=value-nothing ;;
    replay:-n|replay:--limit) kind=value-nothing ;;
    replay:--body) kind=value-files ;;
    replay:--payload) kind=value-nothing ;;
    replay:--parked) kind=value-nothing ;;
    replay:--header) kind=value-nothing ;;
    replay:--rate) kind=value-nothing ;;
    replay:--vhost) kind=value-nothing ;;
    discard:-c|discard:--config) kind=value-files ;;
    discard:--socket) kind=value-files ;;
    discard:--reason) kind=value-nothing ;;
    discard:--group) kind=value-nothing ;;
    discard:--id) kind=value-nothing ;;
    discard:--older-than) kind=value-nothing ;;
    discard:--match) kind=value-nothing ;;
    discard:-n|discard:--limit) kind=value-nothing ;;
    discard:--vhost) kind=value-nothing ;;
    discard:--save) kind=value-folders ;;
    spool:-c|spool:--config) kind=value-files ;;
    spool:--socket) kind=value-files ;;
    spool:--vhost) kind=value-nothing ;;
    spool:--to) kind=value-folders ;;
    spool:--save) kind=value-folders ;;
    spool:-n|spool:--limit) kind=value-nothing ;;
    stores:-c|stores:--config) kind=value-files ;;
    stores:--socket) kind=value-files ;;
    sweep:-c|sweep:--config) kind=value-files ;;
    sweep:--socket) kind=value-files ;;
    sweep:--older-than) kind=value-nothing ;;
    erase:-c|erase:--config) kind=value-files ;;
    erase:--socket) kind=value-files ;;
    erase:--vhost) kind=value-nothing ;;
    publish:-c|publish:--config) kind=value-files ;;
    publish:--socket) kind=value-files ;;
    publish:--vhost) kind=value-nothing ;;
    publish:--queue) kind=value-nothing ;;
    publish:--exchange) kind=value-nothing ;;
    publish:--key|publish:--routing-key) kind=value-nothing ;;
    publish:--route) kind=value-nothing ;;
    publish:-H|publish:--header) kind=value-nothing ;;
    receive:-c|receive:--config) kind=value-files ;;
    receive:--socket) kind=value-files ;;
    receive:--vhost) kind=value-nothing ;;
    receive:--wait) kind=value-nothing ;;
    receive:--save-headers) kind=value-files ;;
    work:-c|work:--config) kind=value-files ;;
    work:--socket) kind=value-files ;;
    work:--vhost) kind=value-nothing ;;
    work:-H|work:--header) kind=value-nothing ;;
    work:--lease) kind=value-nothing ;;
    work:--concurrency) kind=value-nothing ;;
    work:--timeout) kind=value-nothing ;;
    work:--rate) kind=value-nothing ;;
    work:--retry-on) kind=value-nothing ;;
    work:--max-failures) kind=value-nothing ;;
    work:--post) kind=value-nothing ;;
    work:--post-headers) kind=value-files ;;
    work:-n|work:--limit) kind=value-nothing ;;
    version:-c|version:--config) kind=value-files ;;
    version:--socket) kind=value-files ;;
    help:-c|help:--config) kind=value-files ;;
    help:--socket) kind=value-files ;;
    init:*) kind=files ;;
    check:*) kind=files ;;
    explain:*) kind=files ;;
    topology:*) kind=files ;;
    keygen:*) kind=files ;;
    run:*) kind=files ;;
    log-level:*) kind=words values='trace debug info warn error' ;;
    pipelines:*) kind=nothing ;;
    runs:*) kind=nothing ;;
    peek:*) kind=nothing ;;
    where:*) kind=nothing ;;
    replay:*) kind=nothing ;;
    discard:*) kind=nothing ;;
    spool:*) kind=words values='list show retry drop export' ;;
    stores:*) kind=nothing ;;
    sweep:*) kind=nothing ;;
    erase:*) kind=nothing ;;
    publish:*) kind=files ;;
    receive:*) kind=nothing ;;
    work:*) kind=nothing ;;
    help:*) kind=nothing ;;
    :*) values='init check explain topology doctor keygen run reload drain log-level status health pipelines runs tap fleet peek where replay discard spool stores sweep erase publish receive work version help' ;;
  esac
  case $command in
    '') options='-h --help --version' ;;
    init) options='-h --help -c --config --broker --store --listen --socket --json' ;;
    check) options='-h --help -c --config --socket --no-secrets --shared --strict --tests --against --graph --broker --stores --json' ;;
    explain) options='-h --help -c --config --socket --no-secrets --shared --queue --exchange --key --routing-key --route -H --header --size --json' ;;
    topology) options='-h --help -c --config --socket --no-secrets --shared --vhost --format --cluster --permissions --json' ;;
    doctor) options='-h --help -c --config --socket --broker --store --listen --json' ;;
    keygen) options='-h --help -c --config --socket --json' ;;
    run) options='-h --help -c --config --broker --store --listen --socket' ;;
    reload) options='-h --help -c --config --socket --json' ;;
    drain) options='-h --help -c --config --socket --json' ;;
    log-level) options='-h --help -c --config --socket --json' ;;
    status) options='-h --help -c --config --socket --json --watch' ;;
    health) options='-h --help -c --config --socket --ready --json' ;;
    pipelines) options='-h --help -c --config --socket --vhost --watch --json' ;;
    runs) options='-h --help -c --config --socket --pipeline --since --failed --ended --stuck --follow --expect-failure --expect-success --timeout -n --limit --vhost --json' ;;
    tap) options='-h --help -c --config --socket --route -n --limit --json' ;;
    fleet) options='-h --help -c --config --socket --management --vhost --exchange --key --routing-key --queue --trust --trust-matching --json' ;;
    peek) options='-h --help -c --config --socket --reason --group --id --older-than --match --store-unavailable -n --limit --vhost --force --offset --body --save --summary --payload --json' ;;
    where) options='-h --help -c --config --socket --reason --group --id --older-than --match --store-unavailable --queue --all -n --limit --vhost --force --offset --xxh128 --json' ;;
    replay) options='-h --help -c --config --socket --reason --group --id --older-than --match --store-unavailable --from --to --step -n --limit --body --payload --keep-payload --parked --header --rate --dry-run --force --without-cc --vhost --json' ;;
    discard) options='-h --help -c --config --socket --reason --group --id --older-than --match --store-unavailable --all -n --limit --vhost --force --save --dry-run --yes --json' ;;
    spool) options='-h --help -c --config --socket --vhost --waiting --set-aside --to --save -n --limit --json' ;;
    stores) options='-h --help -c --config --socket --json' ;;
    sweep) options='-h --help -c --config --socket --older-than --payloads --include-failed --dry-run --yes --json' ;;
    erase) options='-h --help -c --config --socket --all --force --vhost --dry-run --yes --json' ;;
    publish) options='-h --help -c --config --socket --vhost --declare --queue --exchange --key --routing-key --route -H --header --allow-unroutable --json' ;;
    receive) options='-h --help -c --config --socket --vhost --declare --wait --save-headers --json' ;;
    work) options='-h --help -c --config --socket --vhost --declare -H --header --keep-headers --lease --concurrency --timeout --rate --retry-on --max-failures --post --post-headers -n --limit --json' ;;
    version) options='-h --help -c --config --socket --json' ;;
    help) options='-h --help -c --config --socket' ;;
  esac
  if [[ $word == -* && $kind != value* ]]; then kind=words values=$options; fi
  COMPREPLY=()
  case $kind in
    *files) compopt -o filenames 2>/dev/null; mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
    *folders) compopt -o filenames 2>/dev/null; mapfile -t COMPREPLY < <(compgen -d -- "$word") ;;
    *words) mapfile -t COMPREPLY < <(compgen -W "$values" -- "$word") ;;
  esac
}
complete -F _bellhop bellhop
