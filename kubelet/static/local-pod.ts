/**
 * Builds pods that are defined in local files, and their mirror pods. Pure.
 * Source: kubelet `config/common.go` (applyDefaults), `pod/mirror_client.go`.
 */
import { mirrorAnnotation } from '../../lib/api/core/pod-conditions.ts'
import { setPodSpecDefaults } from '../../lib/api/core/pod-spec-defaults.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type * as api from '../../lib/api/types.ts'
import type { Node } from '../../lib/api/persisted.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { KubeletPod } from '../pods/pod.ts'

const fileAnnotation = 'skedia.dev/config.file'

/** Where a pod was read. */
export interface PodOrigin {
  readonly nodeName: string
  readonly path: string
}

/** Binds the pod to this node. The uid is a hash of its content, so any change yields a new pod. */
export function localPodOf(
  crypto: Pick<Crypto, 'digest'>,
  { metadata, spec }: { readonly metadata: Omit<KubeletPod['metadata'], 'uid'>; readonly spec: api.PodSpec },
  { nodeName, path }: PodOrigin,
): KubeletPod {
  const { name, namespace, labels = {} } = metadata
  const uid = toHex(crypto.digest(JSON.stringify([nodeName, path, metadata, spec]))).slice(0, 32)
  const annotations = {
    ...metadata.annotations,
    'kubernetes.io/config.source': 'file',
    'kubernetes.io/config.hash': uid,
    [fileAnnotation]: path,
  }
  const tolerations = [...(spec.tolerations ?? []), { operator: 'Exists', effect: 'NoExecute' }]
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, uid, labels, annotations },
    spec: trusted(setPodSpecDefaults({ ...spec, nodeName, tolerations })),
  }
}

/**
 * The manifest path of a static pod. A pod from the apiserver has a resourceVersion, so annotations cannot
 * make it pass as static.
 */
export function manifestPathOf({ metadata }: api.Pod): string | undefined {
  return metadata.resourceVersion === undefined ? metadata.annotations?.[fileAnnotation] : undefined
}

export function isStaticPod(pod: api.Pod): boolean {
  return manifestPathOf(pod) !== undefined
}

/** Builds the mirror pod, which is owned by the Node. */
export function mirrorOf(pod: KubeletPod, node: Node): api.Pod {
  const { uid, annotations, ...metadata } = pod.metadata
  const owner = { apiVersion: 'v1', kind: 'Node', name: node.metadata.name, uid: node.metadata.uid }
  return {
    ...pod,
    metadata: {
      ...metadata,
      annotations: { ...annotations, [mirrorAnnotation]: uid },
      ownerReferences: [{ ...owner, controller: true }],
    },
  }
}
