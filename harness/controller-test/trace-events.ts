/** Converts the entries of one run into the player's events, and finds the author of each change. */
import { stripVTControlCharacters } from 'node:util'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { decodeApiMessage, isEnvelope, openEnvelope } from '../../lib/api/meta/protobuf.ts'
import { definitionByGvk } from '../../lib/api/meta/schema.ts'
import { keyOf } from '../../lib/client/index.ts'
import {
  isBookkeeping,
  type SentWrite,
  type ObservedWrite,
} from '../../cluster/library/clients/fault-proxy.ts'
import type { ObservedChange } from '../../cluster/library/clients/state-observer.ts'
import type { ClientRequest } from '../../cluster/library/clients/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { TraceEvent, WriteRequest } from '../../lib/trace/events.ts'
import { clipped } from '../../lib/trace/wording.ts'
import { differenceOf, isResourceOf, preconditionsOf } from '../report/object-events.ts'
import { isWrite, requestText } from './report-text.ts'
import type { TraceEntry } from './types.ts'

/**
 * The change behind each trace entry. It is kept outside the entry, because users print entries and an object
 * may be a Secret.
 */
export const entryChanges = new WeakMap<TraceEntry, ObservedChange>()
export const requestWrites = new WeakMap<ClientRequest, ObservedWrite & SentWrite>()

/** Marks each start in the controller's output. */
export const startLine = '[starting the controller]'

const controller = 'controller'
const lineLengthMax = 1_000
const readsMax = 3

/** A fault that has a trace entry of its own produces no event here. */
export function traceEventsOf(entries: readonly TraceEntry[]): readonly TraceEvent[] {
  const kinds = [...new Set(entries.map((entry) => entryChanges.get(entry)?.object.kind).filter(isDefined))]
  /** The writes whose change has not been seen yet. */
  const pending = new Map<ObservedWrite & SentWrite, WriteRequest>()
  let reads: WriteRequest['reads'] = []
  return entries
    .map((entry): TraceEvent | undefined => {
      if (entry.type === 'request') {
        const { atMs, verb, resource, error } = entry.request
        const write = requestWrites.get(entry.request)
        const text = requestText(entry.request)
        if (write) pending.set(write, { ...requestOf(write, kinds), reads })
        if (
          /^(get|list)$/.test(verb) &&
          !isBookkeeping(resource) &&
          !/resourceVersion=0\b/.test(entry.request.url)
        )
          reads = [...reads, { atMs, text }].slice(-readsMax)
        const isWarning = isWrite(entry) && error !== undefined
        return {
          type: 'note',
          process: controller,
          atMs,
          text: `The controller sends ${text}${error ? `: ${error}` : ''}`,
          isWarning,
          isRoutine: !isWarning,
        }
      }
      const { type, atMs, text } = entry
      if (text === startLine) reads = []
      if (type === 'output')
        return {
          type: 'log',
          process: controller,
          atMs,
          text: stripVTControlCharacters(clipped(text, lineLengthMax)),
        }
      if (type === 'step')
        return { type: 'note', process: 'scenario', atMs, text: `The step ${text} begins.` }
      const change = entryChanges.get(entry)
      if (change === undefined) return undefined
      const { object, previous, revision } = change
      const [write, request] = [...pending].find(([each]) => isCauseOf(change, each)) ?? []
      if (write && write.verb !== 'deletecollection') pending.delete(write)
      return {
        type: 'object',
        process: `${object.kind} ${keyOf(object)}`,
        atMs,
        revision,
        author: write ? 'The controller' : managerOf(change),
        ...differenceOf(object.kind, previous, change.type === 'deleted' ? undefined : object),
        request,
      }
    })
    .filter(isDefined)
}

function isCauseOf(
  { type, object: { kind, metadata }, previous, revision }: ObservedChange,
  write: ObservedWrite & SentWrite,
): boolean {
  if (write.resourceVersion === `${revision}` && write.uid === metadata.uid) return true
  const wasTerminating = previous?.metadata.deletionTimestamp !== undefined
  // The response to the removal of the last finalizer has the object's last stored version.
  if (wasTerminating)
    return (
      type === 'deleted' &&
      !write.verb.startsWith('delete') &&
      write.uid === metadata.uid &&
      write.resourceVersion === metadata.resourceVersion
    )
  // The response to an eviction names no object.
  const isEvicted =
    kind === 'Pod' && write.request.url.includes(`/${metadata.namespace}/pods/${metadata.name}/eviction`)
  return (
    (type === 'deleted' || metadata.deletionTimestamp !== undefined) &&
    (isEvicted || write.deletedUids.includes(`${metadata.uid}`))
  )
}

/**
 * Names the author of another client's change. Other clients do not use the proxy, so only the object's
 * managed fields can identify them.
 */
function managerOf({ object, previous }: ObservedChange): string {
  const changed = object.metadata.managedFields?.filter(
    (entry) => !previous?.metadata.managedFields?.some((old) => deepEqual(old, entry)),
  )
  const manager = changed?.length === 1 ? changed[0]?.manager : undefined
  if (manager === 'skedia') return 'The scenario'
  return manager === undefined ? 'Another client' : `Another client (${manager})`
}

function requestOf(
  { request, body, delivered }: SentWrite,
  kinds: readonly string[],
): Omit<WriteRequest, 'reads'> {
  const revisions = [...delivered].flatMap(([resource, revision]) =>
    kinds.filter((kind) => isResourceOf(kind, resource)).map((kind) => [kind, revision]),
  )
  const decoded = decodeBody(Buffer.from(body ?? ''))
  return {
    sender: 'the controller',
    sentMs: request.atMs,
    text: requestText(request),
    apiserver: 'a1, the only one',
    preconditions: decoded === undefined ? undefined : preconditionsOf(decoded),
    delivered: Object.fromEntries(revisions),
  }
}

/** Undefined for a body that is neither JSON nor protobuf. */
function decodeBody(bytes: Buffer): unknown {
  try {
    if (!isEnvelope(bytes)) return JSON.parse(bytes.toString() || '{}')
    const { apiVersion, kind, raw } = openEnvelope(bytes)
    const [version = '', group = ''] = apiVersion.split('/').reverse()
    const definition = definitionByGvk({ group, version, kind })
    return definition && decodeApiMessage(raw, definition)
  } catch {
    return undefined
  }
}
