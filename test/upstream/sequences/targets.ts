/** Resolves the subject of a sequence to its object, its URL, and what must exist before it. */
import { kindCatalog } from '../../../lib/api/catalog.ts'
import type { SupportedVersion } from '../../../lib/api/features.ts'
import type { KubeObject } from '../../../lib/api/kind.ts'
import { hashOf } from '../../../lib/api/meta/hash.ts'
import { apiVersionOf } from '../../../lib/api/meta/owner.ts'
import type { TypeSchema } from '../../../lib/api/meta/schema.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { baseObjectsOf, objectTopics } from '../subjects.ts'
import type { CustomSubject, RequestSequence } from './sequence.ts'

export interface SequenceTarget {
  readonly object: KubeObject
  readonly since?: SupportedVersion | undefined
  readonly collection: string
  /** Undefined for a custom resource. */
  readonly type: TypeSchema | undefined
  readonly prerequisite: { readonly collection: string; readonly object: object }
}

/** Kinds that change how later requests are handled, or that the server's own controllers write to. */
const excludedKinds =
  /Webhook|Admission|APIService|Definition|FlowSchema|Priority|Namespace|IPAddress|ServiceCIDR/

export const builtInTargets: ReadonlyMap<string, SequenceTarget> = new Map(
  objectTopics()
    .flatMap((topic) => baseObjectsOf(topic))
    .map(({ name, object, since }): [string, SequenceTarget] | undefined => {
      const kind = kindCatalog.find(
        (one) => one.kind === object.kind && apiVersionOf(one) === object.apiVersion,
      )
      if (!kind || kind.isAction || excludedKinds.test(kind.kind)) return undefined
      const root = kind.group === '' ? '/api/v1' : `/apis/${object.apiVersion}`
      const target: SequenceTarget = {
        since,
        object: { ...object, metadata: { ...object.metadata } },
        collection: `${root}${kind.namespaced ? `/namespaces/${name}` : ''}/${kind.resource}`,
        type: { kind: 'struct', name: kind.definition },
        prerequisite: { collection: '/api/v1/namespaces', object: { metadata: { name } } },
      }
      return [name, target]
    })
    .filter(isDefined),
)

export function sequenceTargetOf(subject: RequestSequence['subject']): SequenceTarget {
  if (typeof subject !== 'string') return customTarget(subject)
  const target = builtInTargets.get(subject)
  if (!target) throw new Error(`test/upstream/objects has no subject named ${subject}`)
  return target
}

function customTarget({ schema, value }: CustomSubject): SequenceTarget {
  const group = `g${hashOf(schema)}.test`
  const openAPIV3Schema = { type: 'object', properties: { spec: schema, status: schema } }
  const version = {
    name: 'v1',
    served: true,
    storage: true,
    subresources: { status: {} },
    schema: { openAPIV3Schema },
  }
  const spec = { group, scope: 'Cluster', names: { plural: 'things', kind: 'Thing' }, versions: [version] }
  return {
    object: { apiVersion: `${group}/v1`, kind: 'Thing', metadata: {}, spec: value, status: value },
    collection: `/apis/${group}/v1/things`,
    type: undefined,
    prerequisite: {
      collection: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions',
      object: { metadata: { name: `things.${group}` }, spec },
    },
  }
}
