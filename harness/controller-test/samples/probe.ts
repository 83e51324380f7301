/** Runs the controller on the samples, to learn which changes to them it accepts and acts on. */
import { throwIfUnfinished } from '../baseline.ts'
import { type Config, withStartup } from '../config.ts'
import { firstPlan } from '../first-run.ts'
import type { Monitor } from '../monitor.ts'
import { lacksStub } from '../project/missing-things.ts'
import { outputOf } from '../report-text.ts'
import type { Runner } from '../runner.ts'
import { type PreparedStep, stepsOfFiles } from '../scenario.ts'
import type { StateSnapshot } from '../snapshot.ts'
import type { StepOutcome, TrialResult } from '../trial.ts'
import { candidatesMax, chooseOutline, endsWithItsJobs } from './generate.ts'
import { changed, type Outline, type SampleChange, stepFiles } from './outline.ts'

export interface SampleProbe {
  readonly outline: Outline
  /** The startup and the creation of the samples. */
  readonly result: TrialResult
}

type Holds = Pick<Outline, 'holdsJobs' | 'holdsPods'>

const changesMax = 3

/** @throws Error if a sample is rejected */
export async function probeSamples(config: Config, runner: Runner): Promise<SampleProbe> {
  let probe = await probeWith(config, runner, {})
  if (endsWithItsJobs(probe.result.steps[1]?.snapshot))
    probe = await probeWith(config, runner, { holdsJobs: true })
  const { outline, result, isBlocked } = probe
  const snapshot = result.steps[1]?.snapshot
  // Keep a running Job from completing. Otherwise it would complete in whichever later step a run has reached
  // by then.
  const holdsJobs = outline.holdsJobs || podsOf(snapshot).some(isRunningJob)
  if (isBlocked && podsOf(snapshot).some((pod) => pod['status.ready'] === 'true')) {
    const unready = await probeWith(config, runner, { holdsJobs, holdsPods: true })
    if (!lacksStub(outputOf(unready.result.trace))) return unready
  }
  return { outline: { ...outline, holdsJobs }, result }
}

/**
 * Tries the candidate changes on the controller. `isBlocked` means that the controller cannot reach its pods,
 * and acts on no change.
 */
async function probeWith(
  config: Config,
  runner: Runner,
  holds: Holds,
): Promise<SampleProbe & { isBlocked: boolean }> {
  const { samples = [], manifests, seed = 1 } = config
  let outline: Outline = { samples, changes: [], badChange: undefined, ...holds }
  const effective: SampleChange[] = []
  const ignored: SampleChange[] = []
  const candidate = (): SampleChange | undefined => outline.changes[effective.length + ignored.length]
  // Ignore writes to the sample's own kind, because a controller records every change in the sample's status.
  const hasEffect = ({ writes }: Monitor['step']): boolean =>
    writes.some(({ kind }) => kind !== candidate()?.sample.kind)
  const attempt: PreparedStep = {
    name: 'trying a change',
    run: async (cluster) => {
      if (outline.changes.length === 0)
        outline = { ...(await chooseOutline(cluster, { samples, manifests }, seed)), ...holds }
      const changes = [...effective, candidate()].filter((change) => change !== undefined)
      // A change that is refused in this combination has no effect.
      for (const sample of samples) await cluster.apply(changed(sample, changes)).catch(() => {})
    },
  }
  const steps = [
    ...withStartup(stepsOfFiles(stepFiles(outline))).slice(0, 2),
    ...Array<PreparedStep>(candidatesMax).fill(attempt),
  ]
  const isLastAttempt = (outcome: StepOutcome, output: readonly string[]): boolean => {
    const change = candidate()
    const list = hasEffect(outcome) ? effective : ignored
    if (change) list.push(change)
    const isBlocked = effective.length === 0 && ignored.length === changesMax && lacksStub(output)
    return isBlocked || effective.length === changesMax || candidate() === undefined
  }
  const plan = firstPlan(config)
  const result = await runner.run(
    'choosing changes to the samples',
    { ...config, steps },
    {
      ...plan,
      waitMs: (step, monitor) => {
        if (step < 2) return plan.waitMs?.(step, monitor)
        // Wait until the controller is quiet, so that its writes for this change are not attributed to the
        // next change.
        const isOver = effective.length === changesMax - 1 || monitor.quietMs >= config.settleMs / 4
        return hasEffect(monitor.step) && isOver ? 0 : config.settleMs
      },
      endsAfter: (step, outcome, trace) => {
        if (step !== 1) return step > 1 && isLastAttempt(outcome, outputOf(trace))
        return outcome.writes.length === 0 || (!holds.holdsJobs && endsWithItsJobs(outcome.snapshot))
      },
    },
  )
  // If a change makes the controller fail, the generated scenario will show that again and report it.
  const created =
    result.steps.length > 2
      ? { steps: result.steps.slice(0, 2), problems: [], inconclusiveReason: undefined }
      : {}
  const isTried = result.steps.length <= 2 || result.problems[0]?.type === 'step failed'
  if (isTried) throwIfUnfinished(result)
  const failing =
    !isTried && (result.inconclusiveReason || result.problems.length > 0) ? candidate() : undefined
  if (failing) effective.push(failing)
  const changes = effective.length > 0 ? effective : ignored.splice(0, changesMax)
  return {
    outline: { ...outline, changes, ignoredChanges: ignored },
    result: { ...result, ...created },
    isBlocked: effective.length === 0 && lacksStub(outputOf(result.trace)),
  }
}

function podsOf(snapshot: StateSnapshot | undefined): readonly StateSnapshot['objects'][number]['fields'][] {
  return snapshot?.objects.filter(({ id }) => id.startsWith('Pod ')).map(({ fields }) => fields) ?? []
}

function isRunningJob(pod: Readonly<Record<string, string>>): boolean {
  return pod['metadata.ownerReferences[0].kind'] === '"Job"' && pod['status.phase'] === '"Running"'
}
