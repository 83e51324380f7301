#!/bin/busybox sh
# Prints what a container sees, as `name: value` lines, without what depends on the machine.
# An argument is one of the topics below, or the path of a tree to list.
lines() { awk -v name="$1" '{ text = text $0 "|" } END { print name ": " text }'; }

for topic; do
  case $topic in
  env) tr '\n\0' '|\n' </proc/1/environ | sed 's/^/$/; s/=/: /' ;;
  command) tr '\0' '\n' </proc/1/cmdline | lines command; echo "directory: $(pwd -P)" ;;
  user)
    awk '/^(Uid|Gid|Groups|Umask|NoNewPrivs|SigBlk):/ { $1 = $1; print }' /proc/self/status
    echo "home: $HOME" ;;
  capabilities)
    # Machines differ in whether root has SYS_RESOURCE and the newest ones.
    grep ^Cap /proc/self/status | while read -r name mask; do printf '%s %x\n' "$name" $((0x$mask & 0x3ffeffffff)); done ;;
  mounts)
    awk '$5 !~ "^/(proc|sys)/" {
      type = $(NF - 2); flags = $6; gsub(/,(rel|no)atime/, "", flags)
      print "mount" $5 ": " (type ~ /^(tmpfs|proc|sysfs|devpts|mqueue)$/ ? type " " flags : substr(flags, 1, 2))
    }' /proc/self/mountinfo ;;
  names)
    echo "hostname: $(hostname)"
    lines hostname-file </etc/hostname
    lines hosts </etc/hosts
    grep -v ^options /etc/resolv.conf | lines resolver
    # Kubernetes writes the options in a random order.
    grep ^options /etc/resolv.conf | tr ' ' '\n' | sort | lines resolver-options ;;
  /*) find "$topic" ! -path /dev/core -exec stat -c '%n: %A %u:%g %N' {} + 2>&1 | sed -E "s/([0-9]) '?\/[^']*'?/\1/" ;;
  esac
done
