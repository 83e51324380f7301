/**
 * A run of the playground as plain data: a seed and the visitor's actions, which together determine every
 * event. A link and a saved file hold this data, and are not trusted. Used in Node and in the page.
 */
import { parseCommand } from '../../cluster/dashboard/command-parser.ts'
import type { DashboardCommand } from '../../cluster/dashboard/protocol.ts'
import { fieldOf, trusted } from '../../lib/api/meta/json.ts'
import { type FaultEffect, fieldsOfKind } from '../../lib/faults/fault.ts'
import { fromBase64, toBase64 } from '../../lib/platform/encoding/base64.ts'
import { isOfferedKind, type OfferedKind, possibleTargets } from './fault-choices.ts'

export interface ClusterSetup {
  readonly seed: number
  readonly machines: 3 | 5
}

export type OfferedFault = FaultEffect<OfferedKind> & { readonly target: string }

export interface ObjectName {
  readonly apiVersion: string
  readonly kind: string
  /** Empty for a cluster-scoped object. */
  readonly namespace: string
  readonly name: string
}

export type VisitorAction =
  | { readonly type: 'command'; readonly command: DashboardCommand }
  | { readonly type: 'fault'; readonly fault: OfferedFault }
  /** `id` is the index of the action that began the fault. */
  | { readonly type: 'end-fault'; readonly id: number }
  | { readonly type: 'apply'; readonly yaml: string }
  | { readonly type: 'scale'; readonly object: ObjectName; readonly replicas: number }
  | { readonly type: 'delete'; readonly object: ObjectName }

/** The action follows all events of the instant `atUs`, in microseconds of virtual time. */
export type TimedAction = VisitorAction & { readonly atUs: number }

export interface SavedRun extends ClusterSetup {
  /** The format. */
  readonly playground: 1
  readonly release: string
  /** In order of time. */
  readonly actions: readonly TimedAction[]
  readonly endUs: number
  /** The trace hash at `endUs`. */
  readonly traceHash: string
}

export const runUsMax = 2 * 3_600_000_000
export const actionsMax = 1_000
export const manifestLengthMax = 64 * 1024
/** The limit for a run as JSON. Its link is a third longer, and every browser accepts that. */
export const savedBytesMax = 512 * 1024
const linkPrefix = '#run='

/** @throws RangeError that says what is wrong */
export function parseSavedRun(text: string): SavedRun {
  check(text.length <= savedBytesMax, `it is larger than ${savedBytesMax / 1024} KiB`)
  const value = parseJson(text)
  const format = fieldOf(value, 'playground')
  check(typeof format === 'number', 'it is not a run of the playground')
  check(format === 1, `it has format ${format}, which is that of another release`)
  const machines = fieldOf(value, 'machines')
  check(machines === 3 || machines === 5, 'machines must be 3 or 5')
  const endUs = integerIn(value, 'endUs', 0, runUsMax)
  const given = fieldOf(value, 'actions')
  check(
    Array.isArray(given) && given.length <= actionsMax,
    `it must have a list of at most ${actionsMax} actions`,
  )
  const actions: TimedAction[] = []
  for (const action of given) {
    const atUs = integerIn(action, 'atUs', actions.at(-1)?.atUs ?? 0, endUs)
    actions.push({ atUs, ...parseVisitorAction(action, machines) })
  }
  return {
    playground: 1,
    release: textIn(value, 'release', 40),
    seed: integerIn(value, 'seed', 0, Number.MAX_SAFE_INTEGER),
    machines,
    actions,
    endUs,
    traceHash: textIn(value, 'traceHash', 8),
  }
}

/** Keeps only the known fields. @throws RangeError */
export function parseVisitorAction(value: unknown, machines: number): VisitorAction {
  const type = fieldOf(value, 'type')
  switch (type) {
    case 'command': {
      const command = parseCommand(fieldOf(value, 'command'))
      check(command !== undefined, 'an action has an unknown command')
      return { type, command }
    }
    case 'fault':
      return { type, fault: parseOfferedFault(fieldOf(value, 'fault'), machines) }
    case 'end-fault':
      return { type, id: integerIn(value, 'id', 0, actionsMax) }
    case 'apply':
      return { type, yaml: textIn(value, 'yaml', manifestLengthMax) }
    case 'scale':
      return { type, object: objectIn(value), replicas: integerIn(value, 'replicas', -(2 ** 31), 2 ** 31) }
    case 'delete':
      return { type, object: objectIn(value) }
    default:
      throw new RangeError('an action has an unknown type')
  }
}

/** The fragment of a link, with its `#`. */
export function fragmentOf(run: SavedRun): string {
  const base64 = toBase64(new TextEncoder().encode(JSON.stringify(run)))
  return linkPrefix + base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

/** Undefined if the fragment holds no run. @throws RangeError */
export function parseFragment(fragment: string): SavedRun | undefined {
  if (!fragment.startsWith(linkPrefix)) return undefined
  const text = fragment.slice(linkPrefix.length)
  check(text.length <= (4 * savedBytesMax) / 3 + 4, `it is larger than ${savedBytesMax / 1024} KiB`)
  check(/^[\w-]*$/.test(text) && text.length % 4 !== 1, 'it is damaged or incomplete')
  return parseSavedRun(new TextDecoder().decode(fromBase64(text.replaceAll('-', '+').replaceAll('_', '/'))))
}

function parseOfferedFault(value: unknown, machines: number): OfferedFault {
  const kind = fieldOf(value, 'kind')
  check(isOfferedKind(kind), 'a fault has an unknown kind')
  const targets = possibleTargets(kind, machines)
  const fault: Record<string, unknown> = { kind, target: fieldOf(value, 'target') }
  for (const [name, { accepts, expected }] of Object.entries(fieldsOfKind(kind))) {
    fault[name] = fieldOf(value, name)
    check(accepts(fault[name]), `${name} must be ${expected}`)
  }
  for (const name of 'to' in fault ? ['target', 'to'] : ['target'])
    check(
      targets.some((target) => target === fault[name]),
      `${kind} takes only ${targets.join(', ')}`,
    )
  return trusted(fault)
}

function objectIn(action: unknown): ObjectName {
  const object = fieldOf(action, 'object')
  return {
    apiVersion: textIn(object, 'apiVersion', 320),
    kind: textIn(object, 'kind', 63),
    namespace: textIn(object, 'namespace', 63),
    name: textIn(object, 'name', 253),
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw new RangeError('it is damaged or incomplete', { cause })
  }
}

function integerIn(value: unknown, name: string, min: number, max: number): number {
  const found = fieldOf(value, name)
  const isValid = typeof found === 'number' && Number.isInteger(found) && found >= min && found <= max
  check(isValid, `${name} must be a whole number from ${min} to ${max}`)
  return found
}

function textIn(value: unknown, name: string, lengthMax: number): string {
  const found = fieldOf(value, name)
  const isValid = typeof found === 'string' && found.length <= lengthMax
  check(isValid, `${name} must be a text of at most ${lengthMax.toLocaleString('en')} characters`)
  return found
}

function check(holds: boolean, problem: string): asserts holds {
  if (!holds) throw new RangeError(problem)
}
