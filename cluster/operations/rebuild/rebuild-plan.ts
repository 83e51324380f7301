/**
 * Plans a recovery, a restore or the installation of a join. Everything new is prepared in `data/staging`,
 * and nothing else changes before the commit. `harness/spec/tla/Rebuild.tla` specifies the rules. Pure.
 *
 *     stop ─ (copy ─ salvage) ─ build each member ─ stage ═ commit ═ set aside ─ install files ─
 *     (dismiss) ─ install members ─ start ─ clean up
 */
import { CliError } from '../../../lib/component/cli-error.ts'
import { holdsMembers, installMembersName, type JournalProgress } from '../../state/directory/journal.ts'
import { once, type OperationStep } from '../step.ts'

export interface RebuildFacts {
  /** Members and apiservers of this machine that the supervisor has not stopped. */
  readonly active: readonly string[]
  /**
   * The member whose data goes into the new store. Undefined if the data comes from a backup or from another
   * machine.
   */
  readonly survivor: string | undefined
  /** Other machines that are replacing their store too. */
  readonly rivals: readonly string[]
  /** The members to build from the snapshot. */
  readonly founders: readonly string[]
  /**
   * Whether other machines may still run the old store, or start it again if a disk that seemed lost comes
   * back.
   */
  readonly hasUnawareMachines: boolean
}

export type RebuildStep = OperationStep &
  (
    | { readonly kind: 'copy' | 'salvage' | 'build'; readonly member: string }
    | {
        readonly kind:
          | 'stop'
          | 'stage'
          | 'set-aside'
          | 'install-files'
          | 'dismiss'
          | 'install-members'
          | 'start'
          | 'clean-up'
      }
  )

const installMembers: RebuildStep = { kind: 'install-members', name: installMembersName }

const installation: readonly RebuildStep[] = [
  { kind: 'set-aside', name: 'move the old data aside' },
  { kind: 'install-files', name: 'install the keys and cluster.json' },
  { kind: 'dismiss', name: 'stop the old store on the other machines' },
  installMembers,
  { kind: 'start', name: 'start the members and apiservers' },
  { kind: 'clean-up', name: 'remove the staging directory' },
]

/** @throws CliError */
export function planRebuild(
  { active, survivor, rivals, founders, hasUnawareMachines }: RebuildFacts,
  progress: JournalProgress,
): RebuildStep | undefined {
  // The store's lock is unavailable without a quorum. Instead, each machine announces its rebuild before it
  // checks for others, so at least one of two concurrent rebuilds sees the other.
  if (rivals.length > 0 && !progress.isCommitted)
    throw new CliError({
      code: 'E_OPERATION',
      message: `machine ${rivals.join(' and ')} is recovering the store too`,
      fixes: [{ command: 'skedia status' }],
    })
  // A member that ran after its data was copied could acknowledge a write that the new store lacks.
  if (active.length > 0 && holdsMembers(progress))
    return { kind: 'stop', name: 'stop the members and apiservers', isPreparation: true }
  const preparation: readonly RebuildStep[] = [
    ...(survivor === undefined
      ? []
      : ([
          { kind: 'copy', name: `copy the data of ${survivor}`, member: survivor },
          { kind: 'salvage', name: 'save a snapshot of the copy', member: survivor },
        ] as const)),
    ...founders.map((member) => ({ kind: 'build', name: `build ${member}`, member }) as const),
    { kind: 'stage', name: 'stage the keys and cluster.json' },
  ]
  const steps = progress.isCommitted
    ? installation
    : [...preparation.map((step) => ({ ...step, isPreparation: true })), ...installation]
  return steps.find((step) => (step.kind !== 'dismiss' || hasUnawareMachines) && once(progress, step))
}
