/** Ensures that a container's image is present, according to its pull policy, and records the events. */
import { defaultPullPolicy } from '../../lib/api/core/pull-policy.ts'
import { secrets } from '../../lib/api/core/secret.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { Secret } from '../../lib/api/persisted.ts'
import type { Container, ObjectReference } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Image, ImageError } from '../images/image-service.ts'
import { matchingCredentials, type PullLogin } from '../images/credentials.ts'
import { parseReference } from '../images/reference.ts'
import { localRegistry } from '../images/registry.ts'
import type { WaitingState } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

export type PullPolicy = 'Always' | 'IfNotPresent' | 'Never'

export function pullDecision(
  policy: PullPolicy,
  registry: string,
  isPresent: boolean,
): 'use' | 'pull' | 'refuse' {
  if (policy === 'Never') return isPresent ? 'use' : 'refuse'
  // There is no registry to check for a newer version.
  if (registry === localRegistry && isPresent) return 'use'
  return policy === 'IfNotPresent' && isPresent ? 'use' : 'pull'
}

/** The policy, with Kubernetes' default: `:latest` is always pulled. */
export function pullPolicyOf(container: Container): PullPolicy {
  const { imagePullPolicy: policy } = container
  if (policy === 'Always' || policy === 'Never' || policy === 'IfNotPresent') return policy
  return defaultPullPolicy(container.image)
}

/** Returns the image, or the container's waiting state if it is unavailable. */
export async function ensureImage(
  context: WorkerContext,
  options: {
    readonly pod: KubeletPod
    readonly container: Container
    readonly reference: ObjectReference
    readonly signal: AbortSignal
  },
): Promise<{ readonly image: Image } | { readonly waiting: WaitingState }> {
  const { container, pod, reference, signal } = options
  const name = container.image ?? ''
  const { events, host, platform } = context
  try {
    const found = await host.images.find(name)
    const present = found && (await mayUse(context, pod, { name, id: found.id }, signal)) ? found : undefined
    const decision = pullDecision(
      pullPolicyOf(container),
      parseReference(name).registry,
      present !== undefined,
    )
    if (decision === 'refuse') {
      throw new ImageError(
        'ErrImageNeverPull',
        `Container image "${name}" is not present with pull policy of Never`,
      )
    }
    if (decision === 'use' && present !== undefined) {
      events.eventFor(reference, 'Normal', 'Pulled', `Container image "${name}" already present on machine`)
      return { image: present }
    }
    events.eventFor(reference, 'Normal', 'Pulling', `Pulling image "${name}"`)
    const startedMs = platform.clock.monotonicMs()
    const image = await pullWith(context, name, await credentialsFor(context, pod, name, signal), signal)
    const took = ((platform.clock.monotonicMs() - startedMs) / 1000).toFixed(3)
    events.eventFor(
      reference,
      'Normal',
      'Pulled',
      `Successfully pulled image "${name}" in ${took}s. Image size: ${image.sizeBytes} bytes.`,
    )
    return { image }
  } catch (error) {
    if (signal.aborted) throw error
    const reason = error instanceof ImageError ? error.reason : 'ErrImagePull'
    const message = messageOf(error)
    const isPermanent = reason === 'InvalidImageName' || reason === 'ErrImageNeverPull'
    events.eventFor(
      reference,
      'Warning',
      reason === 'InvalidImageName' ? 'InspectFailed' : isPermanent ? reason : 'Failed',
      isPermanent ? message : `Failed to pull image "${name}": ${message}`,
    )
    events.eventFor(reference, 'Warning', 'Failed', `Error: ${reason}`)
    return { waiting: { reason, message } }
  }
}

/** Whether the pod may use an image without asking its registry. */
async function mayUse(
  context: WorkerContext,
  pod: KubeletPod,
  { name, id }: { readonly name: string; readonly id: string },
  signal: AbortSignal,
): Promise<boolean> {
  const { host, config, features } = context
  const records = host.pullRecords
  if (!features.gates.KubeletEnsureSecretPulledImages || config.sharesPrivateImages || !records) return true
  if (!(await records.isPrivate(id, (pulled) => host.images.find(pulled)))) return true
  return (await credentialsFor(context, pod, name, signal)).some(
    ({ owner }) => owner && records.hasPulled(id, owner),
  )
}

/** Tries each credential in turn, or pulls anonymously if there are none. */
async function pullWith(
  context: WorkerContext,
  name: string,
  candidates: readonly PullLogin[],
  signal: AbortSignal,
): Promise<Image> {
  const { host, metrics } = context
  const [{ credentials, owner } = { credentials: undefined, owner: undefined }, ...others] = candidates
  try {
    const pull = () => metrics.runtime('pull_image', () => host.images.pull(name, { credentials, signal }))
    return await (host.pullRecords?.record(name, owner, pull) ?? pull())
  } catch (error) {
    if (signal.aborted || others.length === 0) throw error
    return await pullWith(context, name, others, signal)
  }
}

/** The matching credentials from the pod's imagePullSecrets, most specific first, then the providers'. */
async function credentialsFor(
  context: WorkerContext,
  pod: KubeletPod,
  image: string,
  signal: AbortSignal,
): Promise<readonly PullLogin[]> {
  const found: Secret[] = []
  for (const { name } of pod.spec.imagePullSecrets ?? []) {
    if (!name) continue
    try {
      found.push(await context.client.resource(secrets, pod.metadata.namespace).get(name, { signal }))
    } catch (error) {
      if (!isNotFound(error)) throw error
      const message = `Unable to retrieve some image pull secrets (${name}); attempting to pull the image may not succeed.`
      context.events.event(pod, 'Warning', 'FailedToRetrieveImagePullSecret', message)
    }
  }
  const own = matchingCredentials(parseReference(image), found).map((credentials) => ({
    credentials,
    owner: ['secret', credentials.username, credentials.password],
  }))
  const { client, config } = context
  return [...own, ...((await config.credentialProviders?.loginsFor({ client, pod, image, signal })) ?? [])]
}
