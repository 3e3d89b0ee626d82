# lib.sh - what the scripts share: quiet steps with a log each. Sourced from the project's top folder.
logs=build/log
mkdir -p "$logs"

# timed WHAT COMMAND...: runs the command, and prints how long it took.
timed()
{
    timed_what=$1 timed_start=$(date +%s) timed_status=0
    echo "== $1"
    shift
    "$@" || timed_status=$?
    echo "   $timed_what: $(($(date +%s) - timed_start)) s"
    return "$timed_status"
}

# logged NAME COMMAND...: runs the command into a log of its own; on failure shows the log's end and stops.
logged()
{
    logged_name=$1
    shift
    if ! "$@" >"$logs/$logged_name.log" 2>&1 </dev/null; then
        tail -n 60 "$logs/$logged_name.log" >&2
        echo "$logged_name failed; the whole log: $logs/$logged_name.log" >&2
        exit 1
    fi
}

# step NAME WHAT COMMAND...: a command that is both timed and logged.
step()
{
    step_name=$1 step_what=$2
    shift 2
    timed "$step_what" logged "$step_name" "$@"
}

# lacks PROBLEM TESTS: reports something that the set-up cannot provide. With CI=true, that ends the script.
lacks()
{
    if [ "${CI:-}" = true ]; then
        echo "$1, so $2 cannot run." >&2
        exit 1
    fi
    echo "Warning: $1, so $2 will be skipped." >&2
}

# preset NAME: configures (always: a folder may be new) and builds one preset.
preset()
{
    cmake --preset "$1" && cmake --build --preset "$1"
}

# venv: the Python packages of the tests and the linters in build/venv, updated when their lists change.
# The commands are chained: `set -e` does not hold inside a function whose status is looked at.
venv()
{
    venv_python=python$(cat .python-version)
    { echo "# for $venv_python" && cat tests/*/requirements.txt tools/requirements.txt; } >build/requirements.txt
    cmp -s build/requirements.txt build/venv/requirements.txt && return 0
    { "build/venv/bin/$venv_python" -m pip --version || "$venv_python" -m venv --clear build/venv; } &&
        build/venv/bin/pip install --quiet --disable-pip-version-check -r build/requirements.txt &&
        cp build/requirements.txt build/venv/
}
