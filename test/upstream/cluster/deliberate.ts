/**
 * Where Skedia's controllers and scheduler differ on purpose. `docs/reference/differences.md` lists these.
 */
import { absent, type TranscriptDifference, transcriptDifferencesOf, type Transcript } from './transcript.ts'

export interface Deliberate {
  readonly when: string
  readonly kubernetes: string
  /** What Skedia does, and why. */
  readonly skedia: string
  /** Kubernetes' result varies, so the recorded transcripts may mask it. */
  readonly isRace?: boolean
  /** `history` holds the scenario's steps up to the difference. For `missed`, see `missedStep`. */
  readonly explains: (difference: TranscriptDifference, history: string, missed: string) => boolean
}

export const deliberateClusterDifferences: readonly Deliberate[] = [
  {
    when: 'The scheduler considers a pod',
    kubernetes: 'It logs the scores',
    skedia: 'It records the scores in a `NodesConsidered` Event, so that a placement can be explained later',
    explains: ({ key }) => key.endsWith(' events.NodesConsidered'),
  },
  {
    when: "An owner's kind does not exist",
    kubernetes: 'It logs an error',
    skedia: 'It records an `OwnerRefUnknownKind` Event, because the object will never be collected',
    explains: ({ key }) => key.endsWith(' events.OwnerRefUnknownKind'),
  },
  {
    when: "An ephemeral volume's claim loses its owner",
    kubernetes: 'It records no `FailedBinding` Event, because it reacts only to the deletion of a claim',
    skedia: 'It records that Event, as it does for a claim that never belonged to the pod',
    explains: ({ key, upstream }, history) =>
      key.endsWith(' events.FailedBinding') &&
      upstream === absent &&
      /^apply PersistentVolumeClaim\S+ ownerReferences: null$/m.test(history),
  },
  {
    when: 'A terminating namespace still has pods',
    kubernetes:
      'It reports that all content is removed, and `ContentDeletionFailed` once the grace period is over',
    skedia: '`NamespaceContentRemaining` is true and counts the pods, which are what the deletion waits for',
    explains: ({ key }, history) =>
      /conditions\.Namespace(ContentRemaining|DeletionContentFailure)/.test(key) && /^hold$/m.test(history),
  },
  {
    when: 'A Deployment has the annotation `deprecated.deployment.rollback.to`',
    kubernetes: 'It rolls back, as the removed `extensions/v1beta1` API did',
    skedia:
      'It ignores the annotation, so that a stored one cannot start a rollout. `kubectl rollout undo` works',
    explains: (_, history) => history.includes('deprecated.deployment.rollback.to'),
  },
  {
    when: "A CronJob's schedule or time zone is edited",
    kubernetes: 'It starts a Job for a time of the new schedule that lies between the last run and the edit',
    skedia: 'Its next run is the first time after the edit, because the earlier ones were never due',
    explains: (_, history) =>
      /^status CronJob\S+ status\.lastScheduleTime[\s\S]*^apply CronJob\S+ spec\.(schedule|timeZone)/m.test(
        history,
      ),
  },
  {
    when: "A daemon pod's node gets a `NoSchedule` taint",
    kubernetes: "The DaemonSet's status is stale until something else changes",
    skedia: 'It counts the pod as misscheduled at once',
    explains: ({ key }, history) =>
      /^DaemonSet\S+ status\./.test(key) &&
      /NoSchedule\}\](\n(apply Node|hold|release|refuse).*)*($|daemonsets\/status)/.test(history),
  },
  {
    when: 'A pod stops matching a PodDisruptionBudget, or its workload is scaled and no pod changes',
    kubernetes: "The budget's status is stale until one of its pods changes",
    skedia:
      'It updates the status at once, because stale counts can allow an eviction that the budget forbids',
    explains: ({ key }, _, missed) =>
      key.startsWith('PodDisruptionBudget/') && /^apply (Pod\S+ labels\.|\S+ spec\.replicas)/.test(missed),
  },
  {
    when: "The deletion of a Job's pod is refused",
    kubernetes: 'It stops counting the pod as ready, and does not report that the Job is failing',
    skedia: 'It reports the pod as it is, and stores the outcome first, so that a crash cannot change it',
    explains: ({ key }, history) =>
      /^Job\S+ (status\.(ready|failed)|conditions\.FailureTarget)$|^Pod\S+ metadata\.finalizers/.test(key) &&
      /apply Job.*\nrefuse delete pods/.test(history),
  },
  {
    when: "A ResourceClaim's allocation cannot be written",
    kubernetes: 'The claim keeps its finalizer',
    skedia:
      'It removes the finalizer, so that a delayed write cannot take devices that were given to another claim',
    explains: ({ key }, history) =>
      /^ResourceClaim\S+ metadata\.finalizers/.test(key) &&
      history.includes('refuse update resourceclaims/status'),
  },
  {
    when: "A Deployment is scaled during a rollout, and one ReplicaSet's share grows while another's shrinks",
    kubernetes: 'It scales the largest first, which can exceed `maxSurge`',
    skedia: 'It scales down first, and scales up only within `maxSurge`',
    explains: ({ key }, history) =>
      /^(Pod|ReplicaSet)\//.test(key) && /\/max-replicas: .*\napply Deployment/.test(history),
  },
  {
    when: 'A StatefulSet is deleted in the foreground',
    kubernetes: 'It recreates the ControllerRevision that the garbage collector has deleted',
    skedia: 'It does not recreate the revision, because that only delays the deletion',
    isRace: true,
    explains: ({ key }, history) =>
      key.startsWith('ControllerRevision/') && /delete StatefulSet.*Foreground/.test(history),
  },
  {
    when: "Another object has the name of a StatefulSet's new revision",
    kubernetes: 'It labels the revision with the hash that collided, and can lose the new `collisionCount`',
    skedia: "It stores the count first, so the label has the hash in the revision's name",
    explains: ({ key }, history) =>
      /controller\.kubernetes\.io\/hash$|^StatefulSet\S+ status\.collisionCount$/.test(key) &&
      history.includes('apply ControllerRevision/'),
  },
  {
    when: 'A ControllerRevision appears that a workload can adopt, or whose name a DaemonSet needs',
    kubernetes: 'It notices the revision when the workload next changes, or can create revisions again',
    skedia: 'It notices the revision at once, because a controller wakes for whatever it has read',
    explains: ({ key }, history) =>
      /\ncopy ControllerRevision.*$/.test(history) ||
      (/^DaemonSet\S+ status\.collisionCount$/.test(key) && /\napply ControllerRevision.*$/.test(history)),
  },
  {
    when: 'A pod is deleted before its volume is attached',
    kubernetes: 'It keeps the VolumeAttachment until the attempt times out, after two minutes',
    skedia: 'It deletes the VolumeAttachment at once, so that another node can have the volume',
    explains: ({ key }, history) =>
      key.startsWith('VolumeAttachment/') &&
      /claimName.*\ndelete Pod/s.test(history) &&
      !history.includes('status VolumeAttachment'),
  },
  {
    when: "A Service's Endpoints cannot be created",
    kubernetes: 'It records the Event in the namespace `default`',
    skedia: "It records the Event in the Service's namespace, where the owner can read it",
    explains: ({ key }) => key.endsWith(' events.FailedToCreateEndpoint'),
  },
  {
    when: 'A pod that shares a ResourceClaim ends',
    kubernetes: 'It removes and restores the reservation in an endless loop',
    isRace: true,
    skedia: 'It removes the reservation, because the pod will not run again',
    explains: ({ key, upstream, skedia }, history) =>
      key.endsWith(' status.reservedFor') &&
      upstream.length > skedia.length &&
      /^set Pod.*exit/m.test(history),
  },
]

/** The differences that are not deliberate. */
export function unexplained(
  upstream: Transcript,
  skedia: Transcript,
  rules = deliberateClusterDifferences,
): readonly TranscriptDifference[] {
  return transcriptDifferencesOf(upstream, skedia).filter((difference) => {
    const history = upstream.steps.slice(0, difference.step + 1).join('\n')
    const missed = missedStep(upstream, skedia, difference)
    return !rules.some(({ explains }) => explains(difference, history, missed))
  })
}

/** The step at which Skedia changed a value that Kubernetes has kept ever since. Empty if there is none. */
function missedStep(upstream: Transcript, skedia: Transcript, { step, key }: TranscriptDifference): string {
  const valueAt = ({ snapshots }: Transcript, at: number): string | undefined => snapshots[at]?.get(key)
  for (let at = step; at > 0 && valueAt(upstream, at - 1) === valueAt(upstream, step); at -= 1)
    if (valueAt(skedia, at - 1) === valueAt(upstream, step)) return upstream.steps[at] ?? ''
  return ''
}
