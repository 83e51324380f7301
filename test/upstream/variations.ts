/** Generates variations of a valid object, each differing in one field. */
import { deepEqual, fieldOf, isArray, isObject, withValueAt } from '../../lib/api/meta/json.ts'
import type { BaseObject } from './subjects.ts'

export interface Variation {
  readonly path: readonly string[]
  readonly label: string
  /** Undefined removes the field. */
  readonly value: unknown
  /** The value is probably valid, so an update to it tests whether the field is mutable. */
  readonly isPlausible: boolean
}

type Choice = Omit<Variation, 'path'>

/** An enum value is also replaced by each of the other values in its enum. */
const enumerations: readonly (readonly string[])[] = [
  'Always OnFailure Never',
  'In NotIn Exists Gt',
  'Equal Exists',
  'NoExecute NoSchedule',
  'TCP UDP SCTP',
  'linux windows',
  'Localhost RuntimeDefault Unconfined',
  'HostToContainer Bidirectional',
  'DoNotSchedule ScheduleAnyway',
  'ReadWriteOnce ReadWriteOncePod',
  'Retain Delete Recycle',
  'Filesystem Block',
  'Immediate WaitForFirstConsumer',
  'RollingUpdate Recreate OnDelete',
  'Parallel OrderedReady',
  'Indexed NonIndexed',
  'ClusterIP NodePort LoadBalancer ExternalName',
  'Local Cluster',
  'SingleStack PreferDualStack RequireDualStack',
  'IPv4 IPv6',
  'ClientIP None',
  'Prefix ImplementationSpecific',
  'True False',
].map((names) => names.split(' '))

/** Map fields, whose keys are user-defined. */
const maps =
  /^(labels|annotations|matchLabels|nodeSelector|data|binaryData|limits|requests|hard|capacity|max|podFixed|parameters)$/

export function objectVariationsOf({ object, vary, also = {} }: BaseObject): readonly Variation[] {
  const roots =
    vary ?? Object.keys(object).filter((field) => !['apiVersion', 'kind', 'metadata'].includes(field))
  const derived = [...walk(object, [])].filter(
    ({ path }) =>
      path.join('.') !== 'metadata' && roots.some((root) => `${path.join('.')}.`.startsWith(`${root}.`)),
  )
  const names = vary ? [] : ['A:b', 'a.b', '1a', 'a%b'].map(odd).concat(named('64 letters', 'a'.repeat(64)))
  return [
    ...names.map((choice) => ({ ...choice, path: ['metadata', 'name'] })),
    ...derived,
    ...Object.entries(also).flatMap(([path, values]) =>
      values.map((value) => ({ ...plausible(value), path: path.split('.') })),
    ),
  ]
}

/** Returns a copy of `value` with the variation applied. */
export function varied(value: unknown, variation: Pick<Variation, 'path' | 'value'>): unknown {
  const [step, ...path] = variation.path
  if (step === undefined) return variation.value
  const rest = { path, value: variation.value }
  if (!isArray(value)) return withValueAt(value, [step], varied(fieldOf(value, step), rest))
  return value.map((item, index) => (String(index) === step ? varied(item, rest) : item))
}

function* walk(value: unknown, path: readonly string[]): Generator<Variation> {
  if (typeof value !== 'object' || value === null) return
  for (const [field, child] of Object.entries(value)) {
    const at = [...path, field]
    if (!isArray(value)) yield { path: at, label: 'absent', value: undefined, isPlausible: true }
    for (const choice of choicesFor(child, field))
      if (!deepEqual(choice.value, child)) yield { ...choice, path: at }
    yield* walk(child, at)
  }
}

function choicesFor(value: unknown, field: string): readonly Choice[] {
  if (typeof value === 'boolean') return [plausible(!value)]
  if (typeof value === 'number') return [odd(-1), odd(0), plausible(value + 1), odd(200_000)]
  if (typeof value === 'string') return choicesForText(value)
  if (isArray(value)) return [named('doubled', [...value, value[0]])]
  if (!isObject(value) || !maps.test(field)) return [odd({})]
  const [sample] = Object.values(value)
  return ['a b', 'other'].map((key) => named(`key "${key}"`, { ...value, [key]: sample }))
}

function choicesForText(text: string): readonly Choice[] {
  if (/^\d+(m|k|Mi|Gi)$/.test(text)) return [odd('-1'), odd('0'), odd('0.0001'), plausible('2Gi')]
  if (/^\d+%$/.test(text)) return [odd(-1), odd('0%'), odd('101%'), odd('1'), plausible(1)]
  if (/^[\d.]{7,}$/.test(text))
    return [...['', 'a', '127.0.0.1', '010.0.0.1', 'fd00::2'].map(odd), plausible('10.0.0.9')]
  if (/^[\d.]+\/\d+$/.test(text))
    return [...['', '10.0.0.1', '10.1.0.1/20'].map(odd), plausible('10.2.0.0/24')]
  if (/^\d{4}-.*Z$/.test(text)) return [odd('a'), plausible(text.replace('2025', '2024'))]
  const siblings = enumerations.find((names) => names.includes(text))
  if (siblings) return [odd(''), odd('other'), ...siblings.map(plausible)]
  return [odd(''), plausible('other'), odd('/A b/..'), named('300 letters', 'a'.repeat(300))]
}

function named(label: string, value: unknown): Choice {
  return { label, value, isPlausible: false }
}

function odd(value: unknown): Choice {
  return named(JSON.stringify(value), value)
}

function plausible(value: unknown): Choice {
  return { ...odd(value), isPlausible: true }
}
