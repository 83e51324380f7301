/** Brings the pods of an application to its current template and settings, whatever its update strategy. */
import { clusterInternals } from '../../../cluster/library/internals.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { isPodActive, isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Pod } from '../../../lib/api/types.ts'
import { warn } from '../../../lib/platform/node/warnings.ts'
import { byNaturalOrder } from '../../../lib/trace/wording.ts'
import { type ApplicationSite, ownAmong } from '../rollout/site.ts'
import { podTarget } from './pod-observer.ts'
import { changedSettingOf, type PodSettings, readPodSettings } from './pod-settings.ts'
import { areComplete, findOutdatedPods, type OutdatedPod } from './revisions.ts'
import { waitForApplication } from './waiting.ts'

export interface PodSelection extends Pick<ApplicationSite, 'belongings'> {
  readonly cluster: Cluster
  readonly namespace: string
  readonly selector: string
}

/** The selected pods and their settings, at a moment before a change. */
export interface PodsBefore {
  readonly uids: readonly unknown[]
  readonly settings: PodSettings
}

export async function readPodsBefore(selection: PodSelection): Promise<PodsBefore> {
  const uids = (await selectedPods(selection)).map(({ metadata }) => metadata.uid)
  return { uids, settings: await readPodSettings(selection.cluster, selection.namespace) }
}

/**
 * Resolves when no selected pod is outdated. It waits for a rolling update, and itself deletes the pods that
 * their controller would keep, one at a time. Each pod gets its grace period and the cluster's `timeoutMs`.
 * @returns whether any pod was outdated
 * @throws Error that names an outdated pod
 */
export async function updatePods(selection: PodSelection, before?: PodsBefore): Promise<boolean> {
  const { cluster, selector } = selection
  const what = `the current revision on the pods of ${selector}`
  const misconfigured = await waitForApplication(cluster, what, () =>
    findMisconfiguredPods(selection, before),
  )
  const survey = async () => {
    const all = await selectedPods(selection)
    const outdated = [...(await findOutdatedPods(cluster.client, all))]
    for (const pod of all) {
      const setting = misconfigured.get(pod.metadata.uid)
      if (setting && !outdated.some((one) => one.pod === pod))
        outdated.push({ pod, reason: `started before its ${setting} changed`, needsDeletion: true })
    }
    return { all, outdated }
  }
  let { outdated: left } = await waitForApplication(cluster, what, survey)
  const count = left.length
  const blocked = left.find(({ obstacle }) => obstacle)
  if (blocked) throw new Error(`cannot test ${selector}: ${describe(blocked)}; ${blocked.obstacle}`)
  while (left.length > 0) {
    const formerCount = left.length
    const graceMs = 1000 * Math.max(...left.map(({ pod }) => pod.spec?.terminationGracePeriodSeconds ?? 0))
    const timeoutMs = graceMs + (clusterInternals.get(cluster)?.settings.timeoutMs ?? 0)
    left = await waitForApplication(
      cluster,
      what,
      async () => {
        const { all, outdated } = await survey()
        if (outdated.length < formerCount) return outdated
        await deleteNext(selection, outdated, (await areComplete(cluster.client, all)) ? all : undefined)
        throw new Error(outdated.map(describe).join('; '))
      },
      { timeoutMs },
    )
  }
  return count > 0
}

/**
 * By UID, the name of a setting that the pod has missed. It is asked once, since a setting may keep changing.
 */
async function findMisconfiguredPods(
  selection: PodSelection,
  before: PodsBefore | undefined,
): Promise<ReadonlyMap<unknown, string>> {
  const settings = await readPodSettings(selection.cluster, selection.namespace)
  const found = new Map<unknown, string>()
  for (const pod of await selectedPods(selection)) {
    const former = before?.uids.includes(pod.metadata.uid) ? before.settings : undefined
    const setting = changedSettingOf(pod, settings, former)
    if (setting === undefined) continue
    if (controllerOf(pod)) found.set(pod.metadata.uid, setting)
    else
      warn(
        `${podTarget(pod.metadata)} started before its ${setting} changed, and has no controller that could replace it`,
      )
  }
  return found
}

/**
 * An unready pod goes at once, because it would block its StatefulSet for ever. A ready one goes only while
 * all others are ready, so that the application keeps its data. `all` is undefined while a pod is missing.
 */
async function deleteNext(
  { cluster, namespace }: PodSelection,
  outdated: readonly OutdatedPod[],
  all: readonly Pod[] | undefined,
): Promise<void> {
  const candidates = outdated
    .filter(({ pod }) => isPodActive(pod))
    .sort((a, b) => byNaturalOrder(`${b.pod.metadata.name}`, `${a.pod.metadata.name}`))
  const isSettled = all?.every((pod) => isPodActive(pod) && isPodReady(pod))
  const next = candidates.find(({ pod, needsDeletion }) =>
    isPodReady(pod) ? needsDeletion && isSettled : needsDeletion || controllerOf(pod)?.kind === 'StatefulSet',
  )
  if (next === undefined) return
  const { name, uid } = next.pod.metadata
  await cluster.client.resource(pods, namespace).delete(`${name}`, { preconditions: { uid } })
}

/** These include the pods that are terminating, which may still serve and vote. */
async function selectedPods(selection: PodSelection): Promise<readonly Pod[]> {
  const { cluster, namespace, selector } = selection
  const { items } = await cluster.client.resource(pods, namespace).list({ labelSelector: selector })
  return (await ownAmong(selection, items)).filter((pod) => !isPodTerminal(pod))
}

function describe({ pod, reason }: OutdatedPod): string {
  return `${podTarget(pod.metadata)} ${reason}`
}
