# shellcheck shell=bash
# Decides where a command runs: on Debian, with another Linux's own tools, or in a Debian container. It is sourced
# after setup.sh. Everything up to the container's start must work with macOS's bash 3.2 and BSD tools.
#
# The first of these rules that fits the host applies. If none fits, the script lists what has to be installed.
#  1. On Debian 12 or later with the toolchain (see deploy/toolchain), it installs missing packages with apt.
#  2. On a Linux with all tools and libraries, it uses those. RabbitMQ must be in /usr/lib/rabbitmq, Python in /usr/bin.
#  3. If Docker or Podman is running, it runs in a Debian 12 container. That needs 2 GB of memory for each compiler. It
#     may not mount file systems, so `deploy/demo --amqp10` and the larger sets of tests cannot run in it. After
#     `deploy/demo --keep`, use the printed command for a shell, because the demo's sockets are inside the container.
#  4. On a system that derives from a recent Debian, like Ubuntu 24.04, it does as in rule 1.
#
#   BELLHOP_CONTAINER         set it to docker or podman, and the scripts always run in a container of that engine
#   BELLHOP_DEBIAN_IMAGE      the base image to use instead of debian:12, such as a copy on your own mirror
#   BELLHOP_MICROMAMBA_IMAGE  likewise, the image that has /bin/micromamba
#   JOBS                      the number of compilers that run in parallel, which is 2 by default

# What the container has from the start. A command that needs more installs it there, at each run.
container_uses=(build linker interpreter broker python unit archive)

have() { command -v "$1" >/dev/null; }

# debian_kind [ETC]: "debian" for Debian 12 or later, "derived" for a system such as Ubuntu 24.04, which has Debian's
# packages in versions that are recent enough, and else nothing.
debian_kind() {
  local etc=${1:-/etc}
  if ! have dpkg-query || [ ! -r "$etc/debian_version" ]; then return; fi
  case $(<"$etc/debian_version") in
    [0-9].* | 1[01].* | stretch/* | buster/* | bullseye/* | bookworm/*) ;;
    [0-9]*) echo debian ;;
    *) if grep -qsx ID=debian "$etc/os-release"; then echo debian; else echo derived; fi ;;
  esac
}
is_debian() { [ "$(debian_kind /etc)" = debian ]; }

# Whether the scripts themselves can run here.
is_linux_with_bash_4_4() { [ "$(uname -s)" = Linux ] && ((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] >= 404)); }

# CMake knows the libraries and their versions, so it is asked.
missing_libraries() {
  local scratch said
  if ! { [ -z "$(old_tools build)" ] && have ninja && have pkg-config; }; then
    echo "the libraries of deploy/libraries.cmake, which cannot be checked without the build tools"
    return
  fi
  scratch=$(mktemp -d)
  if ! said=$(cmake -S "$ROOT" -B "$scratch" -G Ninja 2>&1); then
    grep -F ' or later (found ' <<<"$said" | sed 's/^ *//' | grep . ||
      echo "a toolchain that CMake accepts (cmake --preset dev shows the error)"
  fi
  rm -rf "$scratch"
}

# missing_tools USE...: a line for each thing of test/packages that this host lacks, whatever installed the others.
missing_tools() {
  local package command module
  old_tools "$@"
  listed_packages "$@" | sort -u | while read -r package command; do
    case $package in
      ccache | make | mold | ca-certificates) ;;  # it works without them
      python3) [ -x /usr/bin/python3 ] || echo "Python 3 as /usr/bin/python3" ;;
      python3-*)
        module=${package#python3-} module=${module#qpid-} module=${module//-/_}
        /usr/bin/python3 -c "import importlib.util as u; exit(not u.find_spec('$module'))" 2>/dev/null ||
          echo "the module $module for /usr/bin/python3" ;;
      rabbitmq-server) [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ] || echo "RabbitMQ in /usr/lib/rabbitmq" ;;
      e2fsprogs) PATH=$PATH:/sbin:/usr/sbin have mkfs.ext4 || echo e2fsprogs ;;
      faketime) have faketime || echo faketime ;;
      *)
        if [ -n "$command" ]; then
          have "$command" || echo "$command"
        elif ! grep -q "^build  *$package\$" "$ROOT/test/packages"; then
          dpkg-query -s "$package" >/dev/null 2>&1 || echo "Debian's package $package"
        fi ;;
    esac
  done
  case " $* " in *" build "*) missing_libraries ;; esac
}

# Sets `engine` to the first one that answers.
find_engine() {
  case ${BELLHOP_CONTAINER:-} in
    '' | docker | podman) ;;
    *) echo "BELLHOP_CONTAINER is '$BELLHOP_CONTAINER', allowed: docker podman" >&2; exit 2 ;;
  esac
  for engine in ${BELLHOP_CONTAINER:-docker podman}; do
    if "$engine" info >/dev/null 2>&1; then return; fi
  done
  return 1
}

engine_advice() {
  local each
  for each in ${BELLHOP_CONTAINER:-docker podman}; do
    if have "$each"; then
      echo "'$each info' fails: start $each, or give your user access to it."
      return
    fi
  done
  echo "Install ${BELLHOP_CONTAINER:-Docker or Podman}."
}

# give_to_owner_of FOLDER FILE...: Docker is often used through sudo, which must leave nothing of root's behind.
give_to_owner_of() {
  [ "$(id -u)" != 0 ] || chown "$(stat -Lc %u:%g "$1" 2>/dev/null || stat -Lf %u:%g "$1")" "${@:2}"
}
make_folder() {
  [ ! -d "$1" ] || return 0
  make_folder "$(dirname "$1")"
  mkdir "$1"
  give_to_owner_of "$(dirname "$1")" "$1"
}

checksum() { cksum | cut -d' ' -f1; }

# Builds `image` unless the engine has it, and sets `container` to the command that runs it, up to the image's name.
# The checkout is read-only in there, and its build/ is a volume. So it does not matter how an engine maps users.
prepare_container() {
  local base=${BELLHOP_DEBIAN_IMAGE:-docker.io/library/debian:12} inside=/usr/src/bellhop packages volume variable
  case $ROOT in *:*) echo "$engine cannot mount $ROOT: move it to a path without a colon." >&2; exit 1 ;; esac
  packages=$(listed_packages "${container_uses[@]}" | cut -d' ' -f1 | LC_ALL=C sort -u | tr '\n' ' ')
  image=localhost/bellhop-tools:$(echo "$base $packages" |
    cat - "$ROOT/deploy/container/Dockerfile" "$ROOT/deploy/toolchain" | checksum)
  volume=bellhop-build-$(echo "$ROOT" | checksum)
  echo "This runs in a Debian container, and keeps its build for the next time."
  echo "  A shell in it while it runs:  $engine exec -it bellhop-$$ bash"
  echo "  To remove what it keeps:      $engine volume rm $volume bellhop-ccache && $engine rmi $image"
  if ! "$engine" image inspect "$image" >/dev/null 2>&1; then
    say "Making the container's image, once; this takes a few minutes"
    "$engine" build --no-cache --force-rm --build-arg "BASE=$base" --build-arg "PACKAGES=$packages" \
      ${BELLHOP_MICROMAMBA_IMAGE:+--build-arg "MICROMAMBA=$BELLHOP_MICROMAMBA_IMAGE"} \
      --tag "$image" --file "$ROOT/deploy/container/Dockerfile" "$ROOT/deploy"
  fi
  make_folder "$ROOT/build"
  # With SELinux's labels on, the container could read the checkout only after relabelling it.
  container=("$engine" run --rm --name "bellhop-$$" --security-opt label=disable --workdir "$inside"
    --volume "$ROOT:$inside:ro" --volume "$volume:$inside/build" --volume bellhop-ccache:/root/.cache/ccache)
  for variable in JOBS TEST_JOBS CI BELLHOP_WERROR BELLHOP_TEST_SEED BELLHOP_TEST_STORIES BELLHOP_TEST_WITHOUT \
    BELLHOP_TEST_TOLERATED; do
    if [ -n "${!variable:-}" ]; then container+=(--env "$variable=${!variable}"); fi
  done
}

# choose_host USE...: returns if the command can go on here, with install_packages. Otherwise it ends the script,
# after running `command_line` (the caller's path in the checkout, and its arguments) in a container if it can.
# Two uses have no packages: `nodejs` asks for Node.js, and `mounting` rules out the container.
# shellcheck disable=SC2034,SC2154  # has_own_tools is for install_packages
choose_host() {
  local missing='' needs_mounts=no has_apt=no
  has_own_tools=no
  case " $* " in *" chroot "* | *" mounting "*) needs_mounts=yes ;; esac
  if [ -n "${BELLHOP_IN_CONTAINER:-}" ]; then
    [ $needs_mounts = yes ] || return 0
  elif [ -z "${BELLHOP_CONTAINER:-}" ] && is_linux_with_bash_4_4; then
    if is_debian && [ -z "$(old_tools "$@")" ]; then return; fi
    [ -z "$(debian_kind /etc)" ] || has_apt=yes
    missing=$(missing_tools "$@")
    if [ -z "$missing" ]; then has_own_tools=yes; return; fi
  fi

  if [ $needs_mounts = no ] && find_engine; then
    prepare_container
    if [ -t 0 ] && [ -t 1 ]; then container+=(--interactive --tty); fi
    exec "${container[@]}" "$image" "${command_line[@]}"
  fi
  if [ $has_apt = yes ]; then
    needs_tools "$@" || exit 1
    return
  fi

  if [ $needs_mounts = yes ]; then
    echo "'${command_line[*]}' mounts file systems, which the container may not. Run it on Debian 12."
  else
    echo "On this system, ${command_line[0]} runs in a Debian container. $(engine_advice)"
  fi >&2
  if [ -n "$missing" ]; then
    printf 'To run it here without a container, install:\n  %s\n' "${missing//$'\n'/$'\n'  }" >&2
  fi
  exit 1
}
