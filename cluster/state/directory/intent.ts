/**
 * What an operation is to achieve. Intents are stored in the journal, so their fields are part of a stored
 * format.
 */
import type { ClusterSettings, MachineRecord } from '../../definition/cluster-file.ts'
import type { RotationGoal } from '../../definition/rotation-goal.ts'

/** Resets the running cluster to the backup at `path`. */
export interface Reset {
  readonly kind: 'reset'
  readonly path: string
  /** Where the replaced state is saved. Release 0.4.0 saved none. */
  readonly undoPath?: string
  /** Set only if the backup was taken from another cluster: that cluster's name and creation time. */
  readonly origin?: string | undefined
}

/**
 * Replaces keys. If another machine has already begun a rotation, this machine takes part in that rotation
 * instead.
 */
export interface KeyRotation extends Omit<RotationGoal, 'stage'> {
  readonly kind: 'rotation'
}

/** A change to a running cluster. `aside` is the directory to which data that is no longer used is moved. */
export type ChangeIntent =
  | Reset
  | KeyRotation
  | { readonly kind: 'member add'; readonly name: string; readonly aside: string }
  | { readonly kind: 'member remove'; readonly name: string; readonly aside: string }
  | { readonly kind: 'member replace'; readonly name: string; readonly aside: string }
  | { readonly kind: 'node add'; readonly name: string }
  | { readonly kind: 'node remove'; readonly name: string; readonly isForced: boolean }
  /** Removes the node of a local control-plane machine, and the machine's store member with it. */
  | {
      readonly kind: 'node remove'
      readonly name: string
      readonly isForced: boolean
      readonly aside: string
    }
  | { readonly kind: 'machine remove'; readonly machine: MachineRecord; readonly isForced: boolean }
  | { readonly kind: 'address change' }
  | {
      readonly kind: 'certificate renewal'
      /** The processes to restart, because they read the certificates only at startup. */
      readonly users: readonly string[]
      /** A certificate has stopped working, so the store may be out of reach. */
      readonly isUrgent: boolean
    }

/** Replaces this machine's definition, keys and store data together. */
export interface Rebuild {
  readonly kind: 'rebuild'
  readonly cause: 'recover' | 'restore' | 'join'
  /** The directory to which the old data is moved. */
  readonly aside: string
  /** The processes to stop for the rebuild. They are restarted if the rebuild is undone. */
  readonly running: readonly string[]
}

export interface Upgrade {
  readonly kind: 'upgrade'
  readonly settings: Pick<ClusterSettings, 'kubernetesVersion' | 'isVersionNamed' | 'featureGates'>
}

export type Intent = ChangeIntent | Rebuild | Upgrade

export function isChange(intent: Intent): intent is ChangeIntent {
  return intent.kind !== 'rebuild' && intent.kind !== 'upgrade'
}

/**
 * Returns what the intent acts on, such as a member's name. A new intent replaces an unfinished one with the
 * same subject.
 */
export function intentSubjectOf(intent: Intent): string {
  if ('name' in intent) return intent.name
  return intent.kind === 'machine remove' ? `machine ${intent.machine.number}` : intent.kind
}

/** For messages, such as `member remove m2`. */
export function intentTitleOf(intent: Intent): string {
  if ('name' in intent) return `${intent.kind} ${intent.name}`
  if (intent.kind === 'machine remove') return `${intent.kind} ${intent.machine.address}`
  return intent.kind === 'rebuild' ? intent.cause : intent.kind
}
