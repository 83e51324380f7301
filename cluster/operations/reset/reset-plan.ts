/**
 * Plans `skedia reset`, which returns a running cluster to a backup. Pure.
 *
 *     stage ═ commit ═ stop the controllers ─ replace the objects and volumes ─ start them ─ clean up
 */
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { planReady, type Facts } from '../changes/change-step.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import { once, type OperationStep, type Wait } from '../step.ts'

/** `processes` has only the controller-managers and schedulers. */
export interface ResetFacts extends Pick<Facts, 'processes'> {
  /** The processes that an injected fault may keep from becoming ready. */
  readonly faulty: readonly string[]
}

export type ResetStep = OperationStep &
  (
    | { readonly kind: 'stage' | 'stop' | 'replace' | 'clean-up' }
    | { readonly kind: 'start' | 'restart'; readonly process: string }
  )

const replace: ResetStep = { kind: 'replace', name: 'replace the objects and volumes' }

export function planReset(facts: ResetFacts, progress: JournalProgress): ResetStep | Wait | undefined {
  const staging = once<ResetStep>(progress, { kind: 'stage', name: 'stage the backup', isPreparation: true })
  if (staging) return staging
  if (once(progress, replace)) {
    // Running controllers would act on a mixture of the old and the restored objects. This check is repeated
    // at every step, because a new supervisor starts the controllers again.
    const isActive = facts.processes.some(({ view }) => view.phase !== 'stopped')
    return isActive ? { kind: 'stop', name: 'stop the controllers and schedulers' } : replace
  }
  const steps = facts.processes
    .filter(({ view }) => view.phase === 'stopped' || !facts.faulty.includes(view.name))
    .map(({ view }) => planReady(facts, view.name))
    .filter(isDefined)
  return (
    steps.find(({ kind }) => kind === 'start') ??
    steps[0] ??
    once<ResetStep>(progress, { kind: 'clean-up', name: 'remove the old volumes' })
  )
}
