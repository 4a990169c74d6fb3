#!/usr/bin/env bash
# ask.sh HOST:PORT [WORD]: says a line to the running harness, prints its answer, and stays until the harness hangs up. Fails without an answer.
exec 3<>"/dev/tcp/${1/://}" || exit 1
echo "${2:-}" >&3
read -r answer <&3 || exit 1
echo "$answer"
read -r _ <&3 || true
