/**
 * The oracle "no difference": after an event, the kubelet, the proxy and the controllers must still do
 * everything that a running pod needs. Each such duty is tested on the `survivor`, the pod that has lived
 * through all events so far.
 */
import { tokenReviews } from '../../../lib/api/authentication/token-review.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { isPodReady } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import { readText } from '../../../lib/platform/connections/http-text.ts'
import type { Random } from '../../../lib/platform/random.ts'
import { populatedContainerIds } from './leftovers.ts'
import { differs, LifeViolation, type LifeObserver } from './observer.ts'
import { sampleSecretOf, sampleConfigMapOf, survivor } from './workload.ts'

const oracle = 'no difference'
/** The kubelet's longest crash backoff, and a margin. */
const restartWithinMs = 360_000

export async function checkDuties(observer: LifeObserver, value: string, random: Random): Promise<void> {
  await observer.eventually(
    oracle,
    `${survivor} to be ready`,
    () => differsInReadiness(observer, true),
    restartWithinMs,
  )
  await checkVolumes(observer, value, random)
  await checkReadiness(observer)
  await observer.eventually(oracle, `the log of ${survivor}`, async () => {
    const path = `/api/v1/namespaces/default/pods/${survivor}/log`
    const { body } = await observer.machine.api().raw({ method: 'GET', path })
    return differs(await readText(body), 'started\n')
  })
  await checkStatuses(observer)
  // Check a restart only now and then. The container should often live through several events, and a real
  // backoff takes long.
  if (random.int(observer.site.isTimeVirtual ? 3 : 12) === 0) await checkRestart(observer, random)
}

/**
 * Checks that each volume is updated when its ConfigMap or Secret changes, even while the source of another
 * volume is missing.
 */
async function checkVolumes(observer: LifeObserver, value: string, random: Random): Promise<void> {
  const follows = (volume: string) =>
    observer.eventually(oracle, `an update of the volume ${volume}`, async () =>
      differs(await (await observer.shell(survivor)).read(`/${volume}/value`), value),
    )
  // A new label makes the kubelet refresh the volumes at once. Otherwise it does so within a minute.
  const relabel = (label: string) =>
    observer.all(pods).patch(survivor, { metadata: { labels: { value: label } } }, { type: 'merge' })
  await observer.eventually(oracle, 'the API to take the changes', async () => {
    await observer.all(secrets).update(sampleSecretOf(value))
    await observer.all(configMaps).deleteCollection({ fieldSelector: 'metadata.name=settings' })
    if (!observer.site.isTimeVirtual || random.int(2) === 0) await relabel(`${value}-first`)
  })
  await follows('keys')
  await observer.eventually(oracle, 'the API to take the changes', async () => {
    await observer.create(configMaps, sampleConfigMapOf(value))
    await relabel(value)
  })
  await follows('settings')
  await follows('labels')
  await observer.eventually(oracle, 'a valid token', async () => {
    const token = await (await observer.shell(survivor)).read('/token/value')
    const review = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenReview', spec: { token } } as const
    const { status } = await observer.all(tokenReviews).create({ ...review, metadata: {} })
    return !status?.authenticated && `it is refused: ${status?.error}`
  })
}

/**
 * Checks that a readiness probe's result reaches the pod's status, the EndpointSlice, and the Service's
 * traffic.
 */
async function checkReadiness(observer: LifeObserver): Promise<void> {
  for (const isReady of [false, true])
    await observer.eventually(oracle, `${survivor} to become ${isReady ? '' : 'un'}ready`, async () => {
      const shell = await observer.shell(survivor)
      await (isReady ? shell.write('/scratch/ready', 'yes') : shell.remove('/scratch/ready'))
      return differsInReadiness(observer, isReady)
    })
  await observer.eventually(oracle, 'a response through the Service', async () => {
    const { fetch } = await observer.shell(survivor)
    return fetch && differs(await fetch('http://db.default.svc.cluster.local/ready'), 'yes')
  })
}

async function differsInReadiness(observer: LifeObserver, isReady: boolean): Promise<string | undefined> {
  const pod = await observer.pod(survivor)
  const { items } = await observer
    .all(endpointSlices)
    .list({ labelSelector: 'kubernetes.io/service-name=db' })
  const endpoints = items.flatMap((slice) => slice.endpoints ?? [])
  const found = [isPodReady(pod), endpoints.map((one) => [one.addresses[0], one.conditions?.ready])]
  const problem = differs(found, [isReady, [[pod.status.podIP, isReady]]])
  return problem && `${problem}; ${JSON.stringify(pod.status.containerStatuses?.[0]?.state ?? pod.status)}`
}

/** Checks that the containers reported as running in pod statuses are exactly those that have processes. */
function checkStatuses(observer: LifeObserver): Promise<void> {
  return observer.eventually(oracle, 'statuses that say what runs', async () => {
    const reported = (await observer.all(pods).list()).items
      .flatMap(({ status }) => [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])])
      .filter(({ state }) => state?.running)
      .map(({ containerID = '' }) => containerID.replace(/^.*\/\//, ''))
    return differs(reported.toSorted(), populatedContainerIds(observer).toSorted())
  })
}

/** Checks that the container restarts after it has exited, or has failed its liveness probe. */
async function checkRestart(observer: LifeObserver, random: Random): Promise<void> {
  const count = async () => (await observer.pod(survivor)).status.containerStatuses?.[0]?.restartCount ?? 0
  const before = await count()
  const shell = await observer.shell(survivor)
  await (random.int(2) === 0 ? shell.crash() : shell.remove('/scratch/alive'))
  const hasRestarted = async () => differs(await count(), before + 1) ?? differsInReadiness(observer, true)
  await observer.eventually(oracle, `${survivor} to restart once`, hasRestarted, restartWithinMs)
}

/**
 * Remembers each pod's final phase and restart counts, and checks that the phase stays and that no count
 * falls.
 */
export class PodHistory {
  readonly #restarts = new Map<string, number>()
  readonly #phases = new Map<string, string>()

  /** @throws LifeViolation */
  async check(observer: LifeObserver): Promise<void> {
    for (const { metadata, status } of (await observer.all(pods).list()).items) {
      const final = this.#phases.get(metadata.uid)
      if (final !== undefined && final !== status.phase)
        throw new LifeViolation(oracle, `${metadata.name} was ${final} and is ${status.phase}`)
      if (status.phase === 'Succeeded' || status.phase === 'Failed')
        this.#phases.set(metadata.uid, status.phase)
      for (const { name, restartCount } of status.containerStatuses ?? []) {
        const before = this.#restarts.get(`${metadata.uid}/${name}`) ?? 0
        if (restartCount < before)
          throw new LifeViolation(
            oracle,
            `the restarts of ${metadata.name}/${name} fell from ${before} to ${restartCount}`,
          )
        this.#restarts.set(`${metadata.uid}/${name}`, restartCount)
      }
    }
  }
}
