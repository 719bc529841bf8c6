#!/usr/bin/env bash
# Builds the programs through which a chaos run drives Kafka's clients, on the libraries of tests/libraries/pins.txt.
# build.sh FOLDER: afterwards FOLDER/bin has one program for each library. Needs Python 3 with venv, Go, and a JDK with Maven.
set -euo pipefail
sources=$(cd "$(dirname "$0")" && pwd)
install=$sources/../libraries/install.sh
librdkafka=$("$install" confluent-kafka)
java=$("$install" kafka-clients)
franz_go=$("$install" franz-go)
cd "$1"
mkdir bin

# launcher NAME COMMAND…: the command takes the script's place, so that a signal reaches it.
launcher() {
    printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "${@:2}")" >"bin/$1"
    chmod +x "bin/$1"
}

launcher librdkafka "$librdkafka/bin/python" "$sources/remote_control.py"

# The optimising compilers would take processor time from the nodes. The JVM's own warnings would mix with the answers.
javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$java/lib/*" -d classes "$sources/RemoteControl.java"
launcher java java -Xlog:disable -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$PWD/classes:$java/lib/*" RemoteControl

# The other tests build with these settings, so the library is compiled only once.
cp "$franz_go"/go.{mod,sum} "$sources/remote_control.go" .
go mod tidy
CGO_ENABLED=0 go build -gcflags='all=-N -l' -buildvcs=false -o bin/franz-go .
