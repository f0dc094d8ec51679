#!/usr/bin/env bash
# smoke.sh PROGRAM OUT [ARGUMENT...]: the gate's short fault run. A second run keeps its files in OUT/again.
out=$2
[ ! -e "$out" ] || out=$out/again
"$1" run -w w1,w2,w4,w6 -f kill,pause,pause-holder,pause-holder,partition,fast-restart -s 90 -o "$out" "${@:3}"
status=$?
case $status in
  0) ;;
  2) echo "the run in $out decided nothing" >&2 ;;
  *) echo "broken promise: see the run in $out" >&2 ;;
esac
exit $status
