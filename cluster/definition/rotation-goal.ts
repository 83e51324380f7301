/** What `skedia rotate` replaces, and its stages. The registry and `pki/rotation.json` store these. Pure. */

export const rotationSubjects = [
  'ca',
  'front-proxy-ca',
  'store-ca',
  'peer-ca',
  'service-account',
  'machines',
] as const

export type RotationSubject = (typeof rotationSubjects)[number]

/**
 * Every machine finishes a stage before any begins the next, so neighbouring stages must be compatible.
 *
 *     trust    the control plane also accepts the new keys
 *     publish  so do the kubelets and their pods
 *     issue    the control plane uses the new keys
 *     renew    so do the kubelets and their pods
 *     drop     nothing accepts the old keys
 */
export const rotationStages = ['trust', 'publish', 'issue', 'renew', 'drop'] as const

export type RotationStage = (typeof rotationStages)[number]

export interface RotationGoal {
  readonly id: string
  readonly subjects: readonly RotationSubject[]
  readonly stage: RotationStage
}

/** How far one machine has come. */
export interface RotationProgress extends Pick<RotationGoal, 'id' | 'stage'> {
  /** The stage's files are in place, and its processes have restarted. */
  readonly isDone: boolean
  /** The digest of the machine's new secret. */
  readonly secretDigest?: string | undefined
}

export function isBefore(one: RotationStage, other: RotationStage): boolean {
  return rotationStages.indexOf(one) < rotationStages.indexOf(other)
}

export function hasFinished(
  progress: RotationProgress | undefined,
  { id, stage }: Pick<RotationGoal, 'id' | 'stage'>,
): boolean {
  return (
    progress?.id === id && (isBefore(stage, progress.stage) || (stage === progress.stage && progress.isDone))
  )
}

export function isUnfinished(progress: RotationProgress | undefined): boolean {
  return progress !== undefined && !hasFinished(progress, { id: progress.id, stage: 'drop' })
}

/** Copies only the fields of the progress, so that keys in the argument are not sent to other machines. */
export function progressOf({ id, stage, isDone, secretDigest }: RotationProgress): RotationProgress {
  return { id, stage, isDone, secretDigest }
}
