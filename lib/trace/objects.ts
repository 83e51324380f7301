/** The changes of API objects: which of them concern a finding, and what a writer had seen of them. */
import type { FieldChange, ObjectChangeEvent, EventOrigin, TraceEvent } from './events.ts'
import type { Sentence } from './raft-sentences.ts'
import type { TraceFinding } from './trace.ts'
import { clipped } from './wording.ts'

export type TracedChange = ObjectChangeEvent & EventOrigin

const involvedMax = 12
const fieldsPerSentence = 4
/**
 * A sentence names the most informative fields first. A field's rank is that of the first pattern that it
 * matches.
 */
const tellingPaths = [
  /deletionTimestamp|ownerReferences.*(kind|name)$|finalizers|^spec\.(replicas|nodeName)$/,
  /phase$|\[Ready\]\.status|conditions\.ready$/,
  /^(?!metadata|status|spec\.(selector|template|containers))/,
  /^(?!.*([gG]eneration|Time|Timestamp|At|uid)$)/,
  /^/,
]

export function changesIn(events: readonly TraceEvent[]): readonly TracedChange[] {
  return events.filter((event) => event.type === 'object')
}

export function suspectOf(
  changes: readonly TracedChange[],
  finding: TraceFinding | undefined,
): TracedChange | undefined {
  return changes.find(({ revision }) => revision === finding?.revision)
}

/** Splits `Pod default/web`. The namespace of a cluster-scoped object is empty. */
export function splitObjectName(object: string): Readonly<Record<'kind' | 'namespace' | 'name', string>> {
  const [, kind = '', namespace = '', name = ''] = /^(\S+) (?:(.*)\/)?(.*)$/.exec(object) ?? []
  return { kind, namespace, name }
}

/** Whether `change` was stored before `write`, and its watch event had not reached the writer. */
export function isUndelivered(change: TracedChange, write: TracedChange | undefined): boolean {
  const delivered = write?.request?.delivered[splitObjectName(change.process).kind] ?? Infinity
  return delivered < change.revision && change.revision < (write?.revision ?? 0)
}

/** The recorded fields of an object after its `changes`. Undefined if it does not exist. */
export function fieldsAfter(changes: readonly TracedChange[]): ReadonlyMap<string, string> | undefined {
  const own = changes.slice(changes.findLastIndex(({ verb }) => verb === 'removes') + 1)
  const state = new Map<string, string>()
  for (const [path, , after] of own.flatMap(({ fields }) => fields))
    if (after === null) state.delete(path)
    else state.set(path, after)
  return own.length > 0 ? state : undefined
}

/**
 * The `named` objects, and those that are at most two references or selectors away. Among equally close
 * ones, the last to have changed comes first.
 */
export function involvedObjects(
  changes: readonly TracedChange[],
  named: readonly string[],
): readonly string[] {
  const links = new Map<string, Links>()
  for (const { process, fields } of changes.toReversed()) {
    const { name, namespace } = splitObjectName(process)
    const own = links.get(process) ?? {
      namespace,
      has: new Set([`"${name}"`]),
      wants: new Set([`"${name}"`]),
    }
    for (const field of fields) addLink(own, field)
    links.set(process, own)
  }
  const refers = (from?: Links, to?: Links): boolean =>
    from !== undefined &&
    to !== undefined &&
    (from.namespace === to.namespace || !from.namespace || !to.namespace) &&
    [...to.has].some((mark) => from.wants.has(mark))
  const neighbours = (objects: readonly string[]): readonly string[] =>
    [...links]
      .filter(([, own]) =>
        objects.some((other) => refers(own, links.get(other)) || refers(links.get(other), own)),
      )
      .map(([name]) => name)
  const near = neighbours(named)
  // Do not follow references through a Node or a ServiceAccount, because unrelated pods share those.
  const far = neighbours(near.filter((object) => !/^(Node|ServiceAccount) /.test(object)))
  const all = [...new Set([...named, ...near, ...far])]
  // Keep the first object of each kind, so that many pods do not displace the only object of another kind.
  const firsts = all.filter(
    (one) => one === all.find((other) => splitObjectName(other).kind === splitObjectName(one).kind),
  )
  const kept = [...new Set([...named, ...firsts, ...all])].slice(0, involvedMax)
  return all.filter((object) => kept.includes(object))
}

/** `has` is every name and label that an object has had, and `wants` every one that it has referred to. */
interface Links {
  readonly namespace: string
  readonly has: Set<string>
  readonly wants: Set<string>
}

function addLink({ has, wants }: Links, [path, , value]: FieldChange): void {
  if (value === null) return
  const [, label] = /^metadata\.labels\.(.*)/.exec(path) ?? []
  const [, selected] = /^spec\.selector\.(?:matchLabels\.)?(.*)/.exec(path) ?? []
  if (label) has.add(`${label}=${value}`)
  if (selected) wants.add(`${selected}=${value}`)
  if (
    /name$/i.test(path) &&
    !/(ontainers|Statuses|ports|env|volumes|Mounts)\[\d+\]\.name$/.test(path) &&
    !['"default"', '"kube-root-ca.crt"'].includes(value)
  )
    wants.add(value)
}

export function explainChange(
  change: TracedChange,
  finding: TraceFinding | undefined,
  suspect: TracedChange | undefined,
): Sentence {
  const isUnseen = isUndelivered(change, suspect)
  const { sender, sentMs = Infinity } = suspect?.request ?? {}
  const when =
    change.atMs > sentMs
      ? 'Stored while the suspect write was in flight'
      : `Not delivered to ${sender} before the suspect write`
  return {
    text: describeObjectChange(change, isUnseen ? ` ${when}.` : ''),
    tone: change === suspect ? 'bad' : isUnseen ? 'warn' : 'plain',
    isRoutine: finding !== undefined && !finding.objects?.includes(change.process),
  }
}

/** A sentence, and a second line with the most informative fields, such as `spec.replicas 3 → 1`. */
export function describeObjectChange(
  { process, verb, author, revision, fields }: TracedChange,
  remark: string = '',
): string {
  const rankOf = ([path]: FieldChange): number => tellingPaths.findIndex((pattern) => pattern.test(path))
  const shown = fields
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .slice(0, fieldsPerSentence)
    .map(([path, before, after]) => {
      const old = clipped(before ?? 'none', 40)
      const current = clipped(after ?? 'none', 40)
      return before === null ? `${path} = ${current}` : `${path} ${old} → ${current}`
    })
  if (fields.length > shown.length) shown.push(`and ${fields.length - shown.length} more`)
  return `${author} ${verb} ${process} (revision ${revision}).${remark}${shown.length > 0 ? `\n${shown.join(', ')}` : ''}`
}
