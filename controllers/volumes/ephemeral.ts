/**
 * Creates a PVC, owned by the pod, for each generic ephemeral volume. The name is deterministic, so a stale
 * cache cannot cause duplicates. If an unrelated PVC has that name, it is not modified and the pod stays
 * pending.
 *
 * Source: KEP-1698; Kubernetes pkg/controller/volume/ephemeral.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { ephemeralClaimName, foreignClaimProblem } from '../../lib/api/core/volume-claims.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Named, Pod } from '../../lib/api/persisted.ts'
import type { PersistentVolumeClaim } from '../../lib/api/types.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { createOnce } from '../framework/errors.ts'
import { addClaimIndex, podsUsing } from './claim-pods.ts'

const component = 'ephemeral_volume'

/** The PVCs for a pod's ephemeral volumes, by volume name. Pure. */
export function ephemeralClaims(pod: Pod): ReadonlyMap<string, Named<PersistentVolumeClaim>> {
  const claims = new Map<string, Named<PersistentVolumeClaim>>()
  for (const volume of pod.spec?.volumes ?? []) {
    const template = volume.ephemeral?.volumeClaimTemplate
    if (template === undefined) continue
    claims.set(volume.name, {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: {
        name: ephemeralClaimName(pod, volume),
        namespace: pod.metadata.namespace,
        labels: template.metadata?.labels,
        annotations: template.metadata?.annotations,
        ownerReferences: [ownerReferenceFor(pod, podResource)],
      },
      spec: template.spec,
    })
  }
  return claims
}

export const ephemeralVolumeController: Controller = {
  name: 'ephemeral-volume-controller',
  start: (context) => {
    const pods = context.informer(podResource)
    addClaimIndex(pods)
    const queue = context.reconciler('ephemeral-volume', {
      reconcile: (key, signal) => reconcile(context, key, signal),
    })
    // A pod's volumes never change.
    pods.onChange({
      add: (pod) => {
        if (pod.spec?.volumes?.some(({ ephemeral }) => ephemeral !== undefined)) queue.add(keyOf(pod))
      },
    })
    context.informer(persistentVolumeClaims).onChange({
      delete: (claim) => {
        for (const pod of podsUsing(pods, keyOf(claim))) queue.add(keyOf(pod))
      },
    })
  },
}

async function reconcile(
  context: ControllerContext,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { namespace, name } = splitKey(key)
  const pod = context.informer(podResource).get(namespace, name)
  if (pod === undefined || pod.metadata.deletionTimestamp !== undefined) return undefined
  const recorder = context.recorder(component)
  let result: ReconcileResult | undefined
  for (const [volume, claim] of ephemeralClaims(pod)) {
    const known = context.informer(persistentVolumeClaims).get(namespace, claim.metadata.name)
    const fail = (problem: string) =>
      recorder.event(pod, 'Warning', 'FailedBinding', `ephemeral volume ${volume}: ${problem}`)
    if (known !== undefined) {
      const problem = foreignClaimProblem(pod, known)
      if (problem !== undefined) fail(problem)
      continue
    }
    try {
      await createOnce(context.client.resource(persistentVolumeClaims, namespace).create(claim, { signal }))
      result = afterCreate
    } catch (error) {
      if (!signal.aborted) fail(`create PVC ${claim.metadata.name}: ${messageOf(error)}`)
      throw error
    }
  }
  return result
}
