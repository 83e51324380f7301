/** What scenarios need from a control plane, and the objects that they all share. */
import type { KubeObject, Resource } from '../../../lib/api/kind.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import type { ComponentClient } from '../../../lib/client/index.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { withFieldsSet } from '../../../harness/workloads/field-paths.ts'
import { scenarioCustomKinds, resourceOf, scenarioSampleOf } from './manifests.ts'

/** The release from which the transcripts are recorded. */
export const recordedVersion = '1.34'
export const tickMs = 500
/** Nodes send no heartbeats. A scenario sets their conditions itself. */
export const nodeMonitor = { periodMs: 1000, graceMs: 86_400_000 }

export interface TestControlPlane {
  readonly platform: Platform
  readonly client: ComponentClient
  /** Waits for about `tickMs`, and for longer if the controllers are behind. */
  tick(): Promise<void>
}

/** Call this before the controllers start, so that they discover the custom kinds at once. */
export async function createSharedObjects(client: ComponentClient): Promise<void> {
  const create = (kind: string, name: string, fields: JsonObject) =>
    client
      .resource(resourceOf(kind))
      .create(withFieldsSet(scenarioSampleOf(resourceOf(kind), name, 'shared'), fields))
  for (const kind of scenarioCustomKinds)
    await client.resource(resourceOf('CustomResourceDefinition')).create(definitionOf(kind))
  // If no node is ready, Kubernetes assumes that the control plane itself is cut off, and evicts nothing.
  await create('Node', 'shared', {})
  await create('ValidatingAdmissionPolicy', 'refusal', {
    'spec.matchConstraints.resourceRules': [
      { apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/*'] },
    ],
    'spec.validations': [
      {
        expression: "!request.userInfo.username.matches('^system:(kube-|serviceaccount:)')",
        reason: 'Forbidden',
      },
    ],
  })
}

function definitionOf({ group, version, kind, resource }: Resource): KubeObject {
  const served = {
    name: version,
    served: true,
    storage: true,
    schema: { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } },
    subresources: {
      scale: {
        specReplicasPath: '.spec.replicas',
        statusReplicasPath: '.status.replicas',
        labelSelectorPath: '.status.selector',
      },
    },
  }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${resource}.${group}`, annotations: { 'api-approved.kubernetes.io': 'unapproved' } },
    spec: { group, scope: 'Namespaced', names: { kind, plural: resource }, versions: [served] },
  }
}
