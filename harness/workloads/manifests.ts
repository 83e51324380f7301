/** Parts of the objects that workloads create. */
import type { PodSpec, PodTemplateSpec } from '../../lib/api/types.ts'

/** The finalizer that users add. Every run removes it after the faults. */
export const hold = 'example.com/hold'

export const versions: readonly [1, 2] = [1, 2]

export function sampleImageOf(version: number): string {
  return `skedia.local/web:${version}`
}

export function sampleTemplateOf(
  app: string,
  version: number = 1,
  spec: Partial<PodSpec> = {},
): PodTemplateSpec & { spec: PodSpec } {
  const containers = [{ name: 'c', image: sampleImageOf(version) }]
  return { metadata: { labels: { app } }, spec: { containers, terminationGracePeriodSeconds: 2, ...spec } }
}

/** The fields that the specs of Deployments, ReplicaSets and StatefulSets share. */
export function replicated(app: string, replicas: number | undefined, spec: Partial<PodSpec> = {}): object {
  return { replicas, selector: { matchLabels: { app } }, template: sampleTemplateOf(app, 1, spec) }
}

export function claimSpec(storageClassName: string, storage: string = '1Gi'): object {
  return { storageClassName, accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } }
}
