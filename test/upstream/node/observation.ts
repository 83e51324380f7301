/** What can be seen of a pod, the conditions that scenarios wait for, and the compared values. Pure. */
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { isArray, isObject } from '../../../lib/api/meta/json.ts'
import type { ContainerStatus, Event, Pod } from '../../../lib/api/types.ts'

export interface PodAndEvents {
  readonly pod: Pod
  readonly events: readonly Event[]
}

export type ObservedField = readonly [key: string, value: string]

export function containersOf({ status = {} }: Pod): readonly ContainerStatus[] {
  return [status.initContainerStatuses, status.containerStatuses, status.ephemeralContainerStatuses].flatMap(
    (list) => list ?? [],
  )
}

/**
 * Whether a scenario's condition holds. A condition that is not one of the keywords is a pattern for one of
 * the `key=value` fields.
 */
export function meetsCondition(condition: string, observation: PodAndEvents): boolean {
  const { pod } = observation
  const all = containersOf(pod)
  const isStuck = ({ state }: ContainerStatus) =>
    /Error|BackOff|Invalid|NeverPull/.test(state?.waiting?.reason ?? '')
  if (condition === 'ready') return isPodReady(pod)
  if (condition === 'ended')
    return (
      isPodTerminal(pod) ||
      observation.events.some(({ reason }) => reason === 'FailedCreatePodSandBox') ||
      (all.some(isStuck) && all.every((one) => isStuck(one) || one.state?.terminated))
    )
  return observedFieldsOf(observation).some((field) => new RegExp(condition).test(field.join('=')))
}

export function observedFieldsOf({ pod, events }: PodAndEvents): readonly ObservedField[] {
  const { conditions = [], ...status } = pod.status ?? {}
  const names = containersOf(pod).map(({ name }) => name)
  return [
    ...flattened('Pod status', { ...status, message: undefined, containers: names }).filter(
      ([key]) => !key.endsWith('Statuses'),
    ),
    ...flattened('Pod conditions', Object.fromEntries(conditions.map(({ type, ...rest }) => [type, rest]))),
    ...containersOf(pod).flatMap(({ name, ...rest }) =>
      flattened(`${name} status`, {
        ...rest,
        containerID: rest.containerID && 'ID',
        // How often a container has crashed by now depends on the machine's speed.
        restartCount: rest.state?.waiting && rest.restartCount > 0 ? 'some' : rest.restartCount,
      }),
    ),
    ...events.map(
      ({ involvedObject: { fieldPath = '' }, reason, type = '' }): ObservedField => [
        `${/\{(.*)\}/.exec(fieldPath)?.[1] ?? 'Pod'} events.${reason}`,
        type,
      ],
    ),
  ]
}

/** A line of the form `name: value` is a field of its own, and the other lines are the field `text`. */
export function outputFields(part: string, output: string): readonly ObservedField[] {
  const fields = new Map<string, string>()
  for (const line of output.match(/[^\n]*\n|[^\n]+/g) ?? []) {
    const [, name = 'text', value = line] = /^([^\s=]+): (.*)\n$/s.exec(line) ?? []
    fields.set(name, (fields.get(name) ?? '') + value)
  }
  return Array.from(fields, ([name, value]) => [`${part}.${name}`, render(value)])
}

function flattened(part: string, values: object): readonly ObservedField[] {
  return Object.entries(values)
    .filter(([, value]) => render(value) !== '')
    .map(([name, value]) => [`${part}.${name}`, render(value)] as const)
}

/** Returns '' for null and for an empty list or map. Runs of one character are counted. */
function render(value: unknown): string {
  if (isArray(value)) return value.length === 0 ? '' : `[${value.map(render).join(', ')}]`
  if (typeof value === 'string')
    return JSON.stringify(value.replace(/(.)\1{99,}/g, (run, letter) => `(${run.length}×${letter})`)).replace(
      /^"(\S.*\S|\w)"$/,
      '$1',
    )
  if (!isObject(value)) return String(value ?? '')
  // Each runtime has its own words for an error, and the room on a node depends on the machine.
  const isWorded = /.Err|Err(?!or$)|BackOff|Invalid|Infeasible/.test(String(value['reason']))
  const entries = Object.keys(value)
    .filter((key) => render(value[key]) !== '' && !(key === 'message' && isWorded))
    .sort()
    .map((key) => `${key}: ${key === 'containerID' ? 'ID' : render(value[key])}`)
  return entries.length === 0 ? '' : `{${entries.join(', ')}}`
}
