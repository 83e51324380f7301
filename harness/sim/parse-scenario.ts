/** Validates a scenario from a run directory, the corpus or a user's file. */
import { defaultTuning } from '../../raft/index.ts'
import { type FaultKind, triggers } from '../schedule/fault.ts'
import { endings, type Scenario, type Settings } from './scenario.ts'

/** @throws RangeError that names `path` */
type Rule = (value: unknown, path: string) => void

function rule(expected: string, holds: (value: unknown) => boolean): Rule {
  return (value, path) => {
    if (!holds(value))
      throw new RangeError(`${path} must be ${expected}, found ${JSON.stringify(value) ?? 'nothing'}`)
  }
}

const oneOf = (choices: readonly unknown[]): Rule =>
  rule(`one of ${choices.join(', ')}`, (value) => choices.includes(value))
const matching = (expected: string, pattern: RegExp): Rule =>
  rule(expected, (value) => typeof value === 'string' && pattern.test(value))
const between = (min: number, max: number): Rule =>
  rule(
    `a whole number from ${min} to ${max}`,
    (value) => Number.isInteger(value) && Number(value) >= min && Number(value) <= max,
  )
const optional =
  (inner: Rule): Rule =>
  (value, path) =>
    value === undefined ? undefined : inner(value, path)

function fieldsOf(value: unknown, path: string): ReadonlyMap<string, unknown> {
  rule('an object', () => typeof value === 'object' && value !== null && !Array.isArray(value))(value, path)
  return new Map(Object.entries(value ?? {}))
}

function record(rules: Readonly<Record<string, Rule>>): Rule {
  return (value, path) => {
    const fields = fieldsOf(value, path)
    for (const [name, check] of Object.entries(rules)) check(fields.get(name), `${path}.${name}`)
    for (const name of fields.keys()) oneOf(Object.keys(rules))(name, `each field of ${path}`)
  }
}

const hourMs = 3_600_000
const time = between(0, hourMs)
const percent = between(0, 100)
const target = matching(
  'a process such as m1, or leader, follower, members, lease-holders or trigger',
  /^([macsn]\d+|leader|follower|members|lease-holders|trigger)$/,
)

const effects: Readonly<Record<FaultKind, Readonly<Record<string, Rule>>>> = {
  'add-member': {},
  'bit-flip': {},
  bridge: {},
  'clock-drift': { ratePercent: between(1, 1000) },
  'clock-jump': { offsetMs: between(-1e12, 1e12) },
  clog: { to: target },
  cut: { to: target },
  defragment: {},
  delay: { delayMs: time },
  'disk-error': {},
  drop: { percent },
  duplicate: { percent },
  'full-disk': {},
  isolate: { direction: oneOf(['both', 'inbound', 'outbound']) },
  kill: {},
  partition: { size: between(1, 6) },
  pause: {},
  'power-cut': {},
  'remove-member': {},
  reorder: { percent },
  'replace-member': {},
  reset: {},
  ring: {},
  'slow-disk': { delayMs: time },
  'stale-apiserver': {},
  stop: {},
  'transfer-leadership': {},
}

function checkFault(value: unknown, path: string): void {
  const kind = fieldsOf(value, path).get('kind')
  const [, own] = Object.entries(effects).find(([name]) => name === kind) ?? []
  const when = optional(oneOf(Object.keys(triggers)))
  record({ kind: oneOf(Object.keys(effects)), target, atMs: time, durationMs: time, when, ...own })(
    value,
    path,
  )
}

const settings: Readonly<Record<keyof Settings, Rule>> = {
  members: between(1, 7),
  tuning: record(
    Object.fromEntries(Object.keys(defaultTuning).map((name) => [name, optional(between(1, 2 ** 31))])),
  ),
  syncUs: between(100, 1_000_000),
  checkpointMs: time,
  clients: between(0, 1000),
  pauseMs: between(1, hourMs),
  compactEveryMs: between(1, hourMs),
  faultsEndMs: time,
  ending: oneOf(Object.keys(endings)),
}

/** Takes parsed JSON. @throws RangeError that names the first field that is wrong */
export function parseScenario(value: unknown): Scenario {
  record({
    scope: oneOf(['store', 'plane']),
    seed: matching('a whole number in quotes', /^-?\d+$/),
    settings: record(settings),
    schedule: (faults, path) => {
      rule('a list', Array.isArray)(faults, path)
      for (const [index, fault] of Object.entries(faults ?? [])) checkFault(fault, `${path}[${index}]`)
    },
  })(value, 'scenario')
  return value as Scenario // unsafe: every field was checked above
}
