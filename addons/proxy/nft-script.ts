/**
 * Computes the `nft -f -` transaction that turns one table into another. Pure.
 *
 * Only differences are sent, so an update does not get slower with more Services, and session affinity sets
 * keep their contents. A second script deletes unreferenced objects, because some kernels refuse to delete a
 * chain in the transaction that removes its last reference.
 */
import type { IpFamily } from '../../lib/api/meta/ip-address.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { NftChain, NftTable } from './nftables.ts'

/** A table's family and name, and its comment. */
export interface NftTableId {
  readonly table: string
  readonly comment: string
}

const comment = 'rules for Services, kept by kube-proxy'

/** The same names as upstream's. */
export const serviceTables: Readonly<Record<IpFamily, NftTableId>> = {
  IPv4: { table: 'ip kube-proxy', comment },
  IPv6: { table: 'ip6 kube-proxy', comment },
}

export interface NftScripts {
  /** Empty if nothing changed. */
  readonly apply: string
  /** Run it after `apply` has succeeded. Empty if nothing is unreferenced. */
  readonly cleanUp: string
}

/** Deletes the table if it exists. */
export function removalScript({ table }: NftTableId): string {
  return `add table ${table}\ndelete table ${table}\n`
}

/** Without `previous`, the whole table is replaced. */
export function nftScripts(
  previous: NftTable | undefined,
  next: NftTable,
  tableId: NftTableId = serviceTables.IPv4,
): NftScripts {
  const { table } = tableId
  const lines: string[] = []
  if (previous === undefined) {
    lines.push(`add table ${table}`, `delete table ${table}`)
    lines.push(`add table ${table} { comment "${tableId.comment}" ; }`)
  }
  const known = previous ?? emptyTable
  for (const [name, chain] of next.chains)
    if (!known.chains.has(name) || known.chains.get(name)?.hook !== chain.hook)
      lines.push(addChain(table, name, chain))
  for (const [name, { declaration }] of next.sets) {
    if (known.sets.get(name)?.declaration !== declaration)
      lines.push(`add set ${table} ${name} { ${declaration} ; }`)
  }
  for (const [name, { type }] of next.maps) {
    if (known.maps.get(name)?.type !== type) lines.push(`add map ${table} ${name} { type ${type} ; }`)
  }
  for (const [name, chain] of next.chains)
    lines.push(...changeRules(table, name, known.chains.get(name), chain))
  for (const [name, { elements }] of next.sets) {
    if (elements) lines.push(...changeElements(table, name, known.sets.get(name)?.elements ?? [], elements))
  }
  for (const [name, { verdicts }] of next.maps) {
    const asElements = (from: ReadonlyMap<string, string> | undefined) =>
      Array.from(from ?? [], ([key, verdict]) => `${key} : ${verdict}`)
    lines.push(
      ...changeElements(table, name, asElements(known.maps.get(name)?.verdicts), asElements(verdicts)),
    )
  }
  return { apply: joined(lines), cleanUp: joined(unreferenced(table, known, next)) }
}

/**
 * Splits a script that is too large for one transaction. The commands for one chain or set stay together if
 * possible, so that no chain or set is empty between the two transactions. Undefined if the script is a
 * single command.
 */
export function halvesOf(script: string): readonly string[] | undefined {
  const lines = script.trimEnd().split('\n')
  if (lines.length === 1) return undefined
  const names = lines.map((line) => line.split(' ', 5)[4])
  const middle = Math.ceil(lines.length / 2)
  const [nearest = middle] = names
    .map((name, at) => (at > 0 && name !== names[at - 1] ? at : undefined))
    .filter(isDefined)
    .sort((one, other) => Math.abs(one - middle) - Math.abs(other - middle))
  return [lines.slice(0, nearest), lines.slice(nearest)].map(joined)
}

const emptyTable: NftTable = { chains: new Map(), sets: new Map(), maps: new Map() }

function addChain(table: string, name: string, { hook }: NftChain): string {
  return hook === undefined
    ? `add chain ${table} ${name}`
    : `add chain ${table} ${name} { ${hook} ; policy accept ; }`
}

function changeRules(
  table: string,
  name: string,
  previous: NftChain | undefined,
  next: NftChain,
): readonly string[] {
  const isSame =
    previous !== undefined &&
    previous.rules.length === next.rules.length &&
    previous.rules.every((rule, index) => rule === next.rules[index])
  if (isSame) return []
  const rules = next.rules.map((rule) => `add rule ${table} ${name} ${rule}`)
  return previous === undefined ? rules : [`flush chain ${table} ${name}`, ...rules]
}

/** Deletions come first, so that a key can be added again with another verdict. */
function changeElements(
  table: string,
  name: string,
  previous: readonly string[],
  next: readonly string[],
): readonly string[] {
  const before = new Set(previous)
  const after = new Set(next)
  const gone = previous.filter((element) => !after.has(element))
  const added = next.filter((element) => !before.has(element))
  const lines: string[] = []
  if (gone.length > 0) lines.push(`delete element ${table} ${name} { ${gone.join(', ')} }`)
  if (added.length > 0) lines.push(`add element ${table} ${name} { ${added.join(', ')} }`)
  return lines
}

/** Chains are flushed before deletion, because their rules refer to other chains and to sets. */
function unreferenced(table: string, previous: NftTable, next: NftTable): readonly string[] {
  const chains = Array.from(previous.chains.keys()).filter((name) => !next.chains.has(name))
  const sets = Array.from(previous.sets.keys()).filter((name) => !next.sets.has(name))
  const maps = Array.from(previous.maps.keys()).filter((name) => !next.maps.has(name))
  return [
    ...chains.map((name) => `flush chain ${table} ${name}`),
    ...maps.map((name) => `delete map ${table} ${name}`),
    ...chains.map((name) => `delete chain ${table} ${name}`),
    ...sets.map((name) => `delete set ${table} ${name}`),
  ]
}

function joined(lines: readonly string[]): string {
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`
}
