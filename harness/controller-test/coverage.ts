/** Says what a test did not examine, and why. */
import { writeVerbs } from '../../cluster/library/clients/fault-proxy.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Baseline } from './baseline.ts'
import { notComparedAcrossPaths } from './convergence.ts'
import { perturbationKinds } from './perturbation.ts'
import type { SearchProgress } from './progress.ts'
import { isWrite, plural } from './report-text.ts'
import type { ControllerTestCoverage, ControllerTestReport, PerturbationKind } from './types.ts'

const noWrite = 'the controller made no write'
const noEvent = 'no step caused a watch event'
const unplannedReasons: Readonly<Record<PerturbationKind, string>> = {
  crash: noWrite,
  lose: noWrite,
  conflict: 'no write carried a resourceVersion',
  stale: 'it needs a step with writes before the last one',
  delay: noEvent,
  expire: noEvent,
  skip: 'no two steps in a row change the same watched object',
}
const alwaysUncompared =
  "times, UIDs, IP addresses, generated names, managedFields, conditions' messages, conditions in which a type repeats without faults, and a pod's status apart from its phase and readiness"
const varyingShownMax = 3

export function controllerCoverageOf(baseline: Baseline, progress: SearchProgress): ControllerTestCoverage {
  const { config, references } = baseline
  const { steps = [], trace = [] } = references[0] ?? {}
  const bookkeeping = trace
    .map((entry) => {
      if (entry.type !== 'request' || isWrite(entry) || !writeVerbs.includes(entry.request.verb))
        return undefined
      const { isLock, resource, name } = entry.request
      return isLock
        ? `the leader election lock ${name}`
        : /^(events|leases)$/.test(resource)
          ? resource
          : undefined
    })
    .filter(isDefined)
  return {
    stepsWithoutWrites: config.steps
      .filter((_, at) => at > 0 && steps[at]?.writes.length === 0)
      .map(({ name }) => name),
    faults: perturbationKinds.map((kind) => {
      const own = [...progress.planned.values()].filter((one) => one.kind === kind)
      const injected = own.filter(({ id }) => progress.injected.has(id)).length
      const counts = { kind, planned: own.length, injected }
      return injected > 0 ? counts : { ...counts, reason: reasonOf(kind, baseline, progress) }
    }),
    notCompared: [
      ...new Set(bookkeeping),
      ...(config.ignore ?? []).map((rule) => `${rule} (ignored)`),
      alwaysUncompared,
      ...(config.steps.some(({ converges }) => converges) ? [notComparedAcrossPaths] : []),
    ],
  }
}

function reasonOf(
  kind: PerturbationKind,
  baseline: Baseline,
  { isPlanned, planned, attempted }: SearchProgress,
): string {
  const { faults, only, shard } = baseline.config
  const own = [...planned.values()].filter((one) => one.kind === kind)
  const isSelected = faults?.includes(kind) ?? true
  if (!isSelected || (only && own.length === 0)) return 'not selected'
  if (own.some(({ id }) => attempted.has(id))) return 'none took effect'
  if (!isPlanned || own.length > 0 || baseline.lastRecordedStep < baseline.lastGoodStep)
    return 'the test ended first'
  if (shard && baseline.perturbations().some((one) => one.kind === kind)) return 'in other shards'
  const canBeStale = baseline.references[0]?.steps.some(({ acceptsStaleLists }) => acceptsStaleLists)
  return kind === 'stale' && !canBeStale
    ? "the controller's first lists are consistent reads"
    : unplannedReasons[kind]
}

/** One line for each gap. Lists of varying fields are abridged. */
export function gapLines({ coverage, varyingFields }: ControllerTestReport): readonly string[] {
  const { stepsWithoutWrites, faults, notCompared } = coverage
  const reasons = new Set(faults.map(({ reason }) => reason).filter(isDefined))
  const kindsOf = (reason: string): string =>
    faults
      .filter((fault) => fault.reason === reason)
      .map((fault) => fault.kind)
      .join(', ')
  const varying = new Map<string, Set<string>>()
  for (const field of varyingFields) {
    const [kind = '', , ...path] = field.split(' ')
    varying.set(kind, (varying.get(kind) ?? new Set<string>()).add(path.join(' ')))
  }
  const varyingTexts = Array.from(varying, ([kind, paths]) => {
    const more =
      paths.size > varyingShownMax ? ` and ${plural(paths.size - varyingShownMax, 'other field')}` : ''
    return `${kind} ${[...paths].slice(0, varyingShownMax).join(', ')}${more} (varies between fault-free runs)`
  })
  return [
    ...stepsWithoutWrites.map((name) => `no writes, and so no write faults, in ${name}`),
    ...Array.from(reasons, (reason) => `no fault of kind ${kindsOf(reason)}: ${reason}`),
    ...[...notCompared, ...varyingTexts].map((text) => `not compared: ${text}`),
  ]
}

/** Such as `crash 3 of 31, lose 0 of 31`: the injected and the planned faults of each kind. */
export function faultCounts({ coverage }: ControllerTestReport): string {
  return coverage.faults
    .filter(({ planned }) => planned > 0)
    .map(({ kind, injected, planned }) => `${kind} ${injected} of ${planned}`)
    .join(', ')
}
