/**
 * Restores the supervisor's nftables tables and sysctls after another program has changed them. nft does not
 * list rules as they were written, so a table is compared with the listing that was taken after the last
 * write. The first check has no such listing, and replaces the table atomically.
 */
import { type NetworkPlatform, runTool, setupError } from '../host/network-tools.ts'

export interface KeptTable {
  /** The path of the table's network namespace. A table whose namespace does not exist is skipped. */
  readonly namespace: string
  /** In the family `ip`. */
  readonly name: string
  /** The nft script that replaces the table. */
  readonly rules: string
  /** The settings under /proc/sys/net that must be 1. They are set after the table, which may guard them. */
  readonly sysctls: readonly string[]
}

export const ownNamespace = '/proc/self/ns/net'

const checkOne = `name=$1 rules=$2 sysctls=$3 listing=$4
  if ! found=$(nft list table ip $name 2>&1) || [ "$found" != "$listing" ]; then
    echo "$rules" | nft -f -
    found=$(nft list table ip $name)
  fi
  for sysctl in $sysctls; do
    read -r value < /proc/sys/net/$sysctl || true
    [ "$value" = 1 ] || echo 1 > /proc/sys/net/$sysctl
  done
  printf %s "$found"`

/** One shell for all tables, because each child process costs the supervisor more than it costs the shell. */
const checkAll = String.raw`while [ $# -gt 0 ]; do
    [ ! -e "$1" ] || nsenter --net="$1" sh -ec "$0" sh "$2" "$3" "$4" "$5" || failed=1
    printf '\f'
    shift 5
  done
  [ -z "$failed" ]`

/** The returned function takes one table for each namespace. It throws CliError. */
export function createTableKeeper(
  platform: NetworkPlatform,
): (tables: readonly KeptTable[]) => Promise<void> {
  let listings = new Map<string, string | undefined>()
  return async (tables) => {
    const args = tables.flatMap(({ namespace, name, rules, sysctls }) => {
      return [namespace, name, rules, sysctls.join(' '), listings.get(namespace) ?? '']
    })
    const { code, stdout, stderr } = await runTool(platform, ['sh', '-c', checkAll, checkOne, ...args], {
      allowFailure: true,
    })
    const found = stdout.split('\f')
    listings = new Map(tables.map(({ namespace }, at) => [namespace, found[at]]))
    if (code !== 0) throw setupError(stderr.trim())
  }
}
