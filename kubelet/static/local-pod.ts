/**
 * Pods that the node knows from its own files, and their mirrors in the API. Pure.
 * Source: kubelet `config/common.go` (applyDefaults), `pod/mirror_client.go`.
 */
import { mirrorAnnotation } from '../../api/core/pod-conditions.ts'
import type { Node, Pod, PodSpec } from '../../api/types.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { toHex } from '../../platform/hex.ts'

const fileAnnotation = 'skedia.dev/config.file'

/** Where a pod was read. */
export interface PodOrigin {
  readonly nodeName: string
  readonly path: string
}

/** The pod bound to this node. Its uid is a hash of all that it says, so a changed pod is another pod. */
export function localPodOf(
  crypto: Pick<Crypto, 'digest'>,
  { metadata, spec }: { readonly metadata: Pod['metadata']; readonly spec: PodSpec },
  { nodeName, path }: PodOrigin,
): Pod {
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
    spec: { ...spec, nodeName, tolerations },
  }
}

/**
 * The file of a static pod. A pod of the API has a resourceVersion, and no annotation makes it a static one.
 */
export function manifestPathOf({ metadata }: Pod): string | undefined {
  return metadata.resourceVersion === undefined ? metadata.annotations?.[fileAnnotation] : undefined
}

export function isStaticPod(pod: Pod): boolean {
  return manifestPathOf(pod) !== undefined
}

/** The object that shows a local pod in the API. It goes when its node does. */
export function mirrorOf(pod: Pod, node: Node): Pod {
  const { uid = '', annotations, ...metadata } = pod.metadata
  const owner = {
    apiVersion: 'v1',
    kind: 'Node',
    name: node.metadata.name ?? '',
    uid: node.metadata.uid ?? '',
  }
  return {
    ...pod,
    metadata: {
      ...metadata,
      annotations: { ...annotations, [mirrorAnnotation]: uid },
      ownerReferences: [{ ...owner, controller: true }],
    },
  }
}
