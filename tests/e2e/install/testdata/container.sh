# Builds the image from the directory $1 and runs it in containers.
engine build --format docker --tag upkeep "$1"

start() {
	engine run --detach --name "$1" --network none --read-only --cap-drop all --volume upkeep:/data upkeep
	until engine healthcheck run "$1"; do
		engine exec "$1" upkeep --version > /dev/null || { engine logs "$1"; exit 1; }
		sleep 0.5
	done
}
start one
engine exec one upkeepctl put greeting hello
engine stop --time 60 one
test "$(engine inspect one --format '{{.State.ExitCode}}')" = 0
engine rm one

# The data survives the removal of the container.
start two
test "$(engine exec two upkeepctl get greeting --print-value-only)" = hello
engine stop --time 60 two
