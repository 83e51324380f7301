/**
 * Publishes the cluster's CA bundle as the ConfigMap `kube-root-ca.crt` in every active namespace, and
 * reverts edits to it.
 * Source: Kubernetes pkg/controller/certificates/rootcacertpublisher.
 */
import { configMaps } from '../lib/api/core/config-map.ts'
import { namespaces } from '../lib/api/core/namespace.ts'
import { deepEqual } from '../lib/api/meta/json.ts'
import type { Namespace } from '../lib/api/persisted.ts'
import type { ConfigMap } from '../lib/api/types.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'
import { isActiveNamespace } from './service-account.ts'

export const rootCaName = 'kube-root-ca.crt'
const descriptionAnnotation = 'kubernetes.io/description'
const description =
  'Contains a CA bundle that can be used to verify the kube-apiserver when using internal endpoints such as the internal service IP or kubernetes.default.svc. No other usage is guaranteed across distributions of Kubernetes clusters.'

/** The desired ConfigMap, preserving other metadata; undefined if `existing` is up to date. Pure. */
export function planRootCa(
  namespace: string,
  rootCa: string,
  existing: ConfigMap | undefined,
): ConfigMap | undefined {
  const data = { 'ca.crt': rootCa }
  if (existing && deepEqual(existing.data, data) && existing.metadata.annotations?.[descriptionAnnotation]) {
    return undefined
  }
  const metadata = existing?.metadata ?? { name: rootCaName, namespace }
  return {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    ...existing,
    metadata: { ...metadata, annotations: { ...metadata.annotations, [descriptionAnnotation]: description } },
    data,
  }
}

const published = { fieldSelector: `metadata.name=${rootCaName}` }

export const rootCaPublisher: ControllerDefinition = {
  name: 'root-ca-certificate-publisher-controller',
  start: (setup) => {
    setup.watch(configMaps, published)
    setup.reconcileEach(namespaces, { name: 'root-ca', when: isActiveNamespace, reconcile })
  },
}

async function reconcile(context: ReconcileContext, { metadata: { name } }: Namespace): Promise<void> {
  const wanted = planRootCa(
    name,
    context.config.rootCa,
    context.read(configMaps, published).get(name, rootCaName),
  )
  if (wanted) await context.publish(configMaps, wanted)
}
