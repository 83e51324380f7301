/**
 * Describes what the controller does without faults, and which parts of that behaviour would weaken the test.
 */
import type { ClientRequest } from '../../cluster/library/clients/types.ts'
import type { Baseline } from './baseline.ts'
import type { Config } from './config.ts'
import { refusedWritesIn } from './refused-writes.ts'
import { plural, requestText, describeCounts } from './report-text.ts'
import type { Results } from './results.ts'
import { changeText, type Outline, stepFiles } from './samples/outline.ts'
import { referenceVariationsOf } from './verdict.ts'

export interface Review {
  /** The writes of each step. */
  readonly lines: readonly string[]
  readonly inconclusiveReasons: readonly string[]
  readonly notes: readonly string[]
  /** False if faults could show nothing, because the controller does no work or is blocked. */
  readonly isTestable: boolean
  /** Whether a write was refused, so that the fault-free runs do not show what the controller intends. */
  readonly isBroken: boolean
  /**
   * The reason why the controller's work stays unfinished, if it does. States that were reached by different
   * steps then cannot be compared.
   */
  readonly obstacle: string | false
}

const refusalsShownMax = 3

export function baselineReviewOf(baseline: Baseline): Review {
  const { steps = [], trace = [] } = baseline.references[0] ?? {}
  const width = Math.max(...baseline.config.steps.map(({ name }) => name.length))
  const lines: string[] = []
  const inconclusiveReasons: string[] = []
  const notes: string[] = []
  const requests = trace.filter((entry) => entry.type === 'request').map((entry) => entry.request)
  const forbidden = requests.filter(({ status }) => status === 403)
  notes.push(...forbidden.map(forbiddenText))
  const { lacksStub } = baseline
  // More time does not help a controller that cannot see its objects, or reach its pods.
  const mayBeSlow = !lacksStub && !forbidden.some(({ verb }) => verb === 'list' || verb === 'watch')
  const advice = 'if it needs more time, raise --settle or add a *.wait.yaml file'
  const refusals = baseline.references.map((run) => refusedWritesIn(run.trace, baseline.config.ignore ?? []))
  let isBroken = false
  for (const [index, { writes, exits, unobserved }] of steps.entries()) {
    const { name = '', objects } = baseline.config.steps[index] ?? {}
    const refused = refusals.map((byStep) => byStep.get(name) ?? []).find(({ length }) => length > 0) ?? []
    isBroken ||= refused.length > 0
    inconclusiveReasons.push(
      ...refused.slice(0, refusalsShownMax).map((request) => refusalText(name, request)),
    )
    const summary = describeCounts([
      ...writes.map(({ verb, resource }) => `${verb} ${resource}`),
      ...refused.map(({ verb, resource, status }) => `${verb} ${resource} (refused with ${status})`),
    ])
    if (index > 0 || summary !== '') lines.push(`${name.padEnd(width)}  ${summary || 'no writes'}`)
    for (const id of referenceVariationsOf(baseline.evidence(index).references).counts)
      (isRevision(id) ? notes : inconclusiveReasons).push(
        `after ${name}, the number of ${id} differs between fault-free runs`,
      )
    for (const reason of exits) notes.push(`in ${name}, the controller ${reason} without faults`)
    if (!mayBeSlow || refused.length > 0) continue
    if (objects && writes.length === 0) notes.push(`the controller did not react to ${name}; ${advice}`)
    for (const id of unobserved)
      notes.push(`after ${name}, the observedGeneration of ${id} lags behind; ${advice}`)
  }
  const isBlocked =
    lacksStub &&
    steps.some(({ writes }, index) => baseline.config.steps[index]?.objects && writes.length === 0)
  if (isBlocked)
    inconclusiveReasons.push(
      'the controller waits for its pods instead of reacting, so no fault was injected; pass --stub',
    )
  else if (lacksStub)
    notes.push('no status was compared, because it depends on when those connections time out')
  const unplaced = [...new Set(steps.flatMap((step) => step.unplaced))]
  if (unplaced.length > 0) notes.push(`no node has room for ${unplaced.join(', ')}; raise --nodes`)
  const hasWrites = steps.some(({ writes }) => writes.length > 0)
  const ignoresSamples = baseline.config.samples && steps.slice(1).every(({ writes }) => writes.length === 0)
  if (!hasWrites)
    inconclusiveReasons.push('the controller wrote nothing during the scenario, so nothing was tested')
  else if (ignoresSamples)
    inconclusiveReasons.push('the controller did not react to the samples, so nothing was tested')
  if (!hasWrites && requests.some(({ resource }) => resource === 'leases'))
    notes.push('the controller uses leader election; check that no other process holds its Lease')
  return {
    lines,
    inconclusiveReasons,
    notes,
    isBroken,
    isTestable: hasWrites && !isBlocked && !ignoresSamples,
    obstacle: lacksStub ? 'the controller cannot reach its pods' : unplaced.length > 0 && 'a pod has no node',
  }
}

/** Tells the user what was generated from the samples. `isFutile` if no fault will be tested. */
export function describeOutline(
  results: Results,
  config: Config,
  { outline, isFutile }: { readonly outline: Outline; readonly isFutile: boolean },
): void {
  const { changes, badChange, holdsJobs, holdsPods } = outline
  const count = plural(config.steps.length - 1, 'step')
  results.tell({ text: `generated ${count} with seed ${config.seed ?? 1}`, steps: stepFiles(outline) })
  for (const change of changes) results.tell({ text: `  change     ${changeText(change)}` })
  if (badChange) results.tell({ text: `  bad value  ${changeText(badChange)}` })
  if (isFutile) return
  if (holdsJobs)
    results.notes.add('the Jobs were kept running, so that every step finds them in the same state')
  if (holdsPods)
    results.advise('without a stub the controller stops working, so its pods are kept from becoming ready')
  if (changes.length === 0)
    results.notes.add(
      'no valid change to the samples was found, so updates were not tested; add one to the files of --save-steps',
    )
  if (!badChange)
    results.notes.add('no bad value was found that the samples may have, so recovery was not tested')
}

/**
 * Whether the object records a pod template. The number of such objects may vary, because Kubernetes may or
 * may not see a template that the controller replaces at once.
 */
function isRevision(id: string): boolean {
  return /^(ControllerRevision|ReplicaSet) /.test(id)
}

function refusalText(step: string, request: ClientRequest): string {
  return [
    `in ${step}, a write is refused without any fault: ${requestText(request)}`,
    ...(request.error ? [`| ${request.error}`] : []),
    'such a run cannot be the reference for faults; fix the write, or pass --ignore with its kind',
  ].join('\n     ')
}

function forbiddenText({ verb, resource, url }: ClientRequest): string {
  const [, namespace] = /\/namespaces\/([^/?]+)\//.exec(url) ?? []
  const scope = namespace === undefined ? 'at the cluster scope' : `in namespace ${namespace}`
  return `the controller was forbidden to ${verb} ${resource ? `${resource} ${scope}` : url}`
}
