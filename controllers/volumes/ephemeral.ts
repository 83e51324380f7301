/**
 * Creates a PVC, owned by the pod, for each generic ephemeral volume. If an unrelated PVC already has that
 * name, it is not modified and the pod stays pending.
 *
 * Source: KEP-1698; Kubernetes pkg/controller/volume/ephemeral.
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { ephemeralClaimName, foreignClaimProblem } from '../../lib/api/core/volume-claims.ts'
import { ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import type { Named, Pod } from '../../lib/api/persisted.ts'
import type { PersistentVolumeClaim } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { ensureCreated } from '../framework/errors.ts'
import { existence } from '../framework/reads.ts'

const component = 'ephemeral_volume'

/** The PVCs for a pod's ephemeral volumes, by volume name. Pure. */
export function ephemeralClaims(pod: Pod): ReadonlyMap<string, Named<PersistentVolumeClaim>> {
  const claims = new Map<string, Named<PersistentVolumeClaim>>()
  for (const volume of pod.spec.volumes ?? []) {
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

export const ephemeralVolumeController: ControllerDefinition = {
  name: 'ephemeral-volume-controller',
  start: (setup) => {
    setup.watch(persistentVolumeClaims)
    setup.reconcileEach(podResource, {
      name: 'ephemeral-volume',
      when: ({ metadata, spec }) =>
        metadata.deletionTimestamp === undefined && (spec.volumes ?? []).some(({ ephemeral }) => ephemeral),
      only: existence,
      reconcile,
    })
  },
}

async function reconcile(context: ReconcileContext, pod: Pod): Promise<void> {
  const { namespace } = pod.metadata
  for (const [volume, claim] of ephemeralClaims(pod)) {
    const fail = (problem: string) =>
      context
        .recorder(component)
        .event(pod, 'Warning', 'FailedBinding', `ephemeral volume ${volume}: ${problem}`)
    const known = context.read(persistentVolumeClaims).get(namespace, claim.metadata.name)
    const problem = known && foreignClaimProblem(pod, known)
    if (problem !== undefined) fail(problem)
    try {
      if (!known) await ensureCreated(context.create(persistentVolumeClaims, claim))
    } catch (error) {
      if (!context.signal.aborted) fail(`create PVC ${claim.metadata.name}: ${messageOf(error)}`)
      throw error
    }
  }
}
