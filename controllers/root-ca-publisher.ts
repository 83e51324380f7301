/**
 * Publishes the cluster's CA bundle as the ConfigMap `kube-root-ca.crt` in every active namespace, and
 * reverts edits to it.
 * Source: Kubernetes pkg/controller/certificates/rootcacertpublisher.
 */
import { configMaps } from '../lib/api/core/config-map.ts'
import { namespaces } from '../lib/api/core/namespace.ts'
import { deepEqual } from '../lib/api/meta/json.ts'
import type { ConfigMap } from '../lib/api/types.ts'
import { keyOf } from '../lib/client/index.ts'
import {
  afterCreate,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from './framework/controller.ts'
import { createOnce, ignoreNotFound } from './framework/errors.ts'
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

export const rootCaPublisher: Controller = {
  name: 'root-ca-certificate-publisher-controller',
  start: (context) => {
    const queue = context.reconciler('root-ca', {
      reconcile: (name, signal) => reconcile(context, name, signal),
    })
    context.informer(namespaces).onChange({
      add: (namespace) => queue.add(keyOf(namespace)),
      update: (_, namespace) => queue.add(keyOf(namespace)),
    })
    const enqueue = ({ metadata }: ConfigMap) => queue.add(metadata.namespace ?? '')
    context.informer(configMaps, published).onChange({ update: (_, map) => enqueue(map), delete: enqueue })
  },
}

async function reconcile(
  context: ControllerContext,
  namespace: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  if (!isActiveNamespace(context.informer(namespaces).get(undefined, namespace))) return undefined
  const existing = context.informer(configMaps, published).get(namespace, rootCaName)
  const wanted = planRootCa(namespace, context.config.rootCa, existing)
  if (!wanted) return undefined
  const maps = context.client.resource(configMaps, namespace)
  if (existing) await ignoreNotFound(maps.update(wanted, { signal }))
  else await createOnce(maps.create(wanted, { signal }))
  return existing ? undefined : afterCreate
}
