/** Finds the admission webhooks, conversion webhooks and APIServices that the controller's pod serves. */
import { isArray, trusted, valueAt } from '../../../lib/api/meta/json.ts'
import type { Service } from '../../../lib/api/types.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { storedFormOf } from './stored-form.ts'
import type { ProjectWorkload } from './workload.ts'

/** The part of an object that tells the apiserver which Service to call and which CA to trust. */
export interface CallTarget {
  readonly service?: { readonly name: string; readonly namespace: string; readonly port?: number }
  readonly insecureSkipTLSVerify?: boolean
  caBundle?: string
}

export interface WebhookRoute {
  readonly service: Pick<NamedObject['metadata'], 'name' | 'namespace'>
  readonly servicePort: number
  /** The port on which the program listens. */
  readonly targetPort: number
}

export function callTargetsOf(object: NamedObject): readonly CallTarget[] {
  const webhooks = valueAt(object, ['webhooks'])
  if (object.kind.endsWith('WebhookConfiguration') && isArray(webhooks))
    return webhooks.map((webhook) => trusted<CallTarget>(valueAt(webhook, ['clientConfig']) ?? {}))
  const paths: Readonly<Record<string, readonly string[]>> = {
    CustomResourceDefinition: ['spec', 'conversion', 'webhook', 'clientConfig'],
    APIService: ['spec'],
  }
  const path = paths[object.kind]
  return path === undefined ? [] : [trusted<CallTarget>(valueAt(object, path) ?? {})]
}

/** The ports of all Services that select the workload's pods. */
export function routesTo(
  { namespace, template }: ProjectWorkload,
  objects: readonly NamedObject[],
): readonly WebhookRoute[] {
  const labels = template.metadata?.labels ?? {}
  const ports = template.spec?.containers.flatMap((container) => container.ports ?? []) ?? []
  return objects.flatMap((object) => {
    if (object.kind !== 'Service' || (object.metadata.namespace ?? 'default') !== namespace) return []
    const { spec } = storedFormOf<Service>(object)
    const selector = Object.entries(spec?.selector ?? {})
    if (selector.length === 0 || selector.some(([key, value]) => labels[key] !== value)) return []
    return (spec?.ports ?? [])
      .map(({ port, targetPort: target = port }) => {
        const targetPort =
          typeof target === 'string'
            ? ports.find(({ name }) => name === target)?.containerPort
            : Number(target)
        const service = { name: object.metadata.name, namespace }
        return targetPort === undefined ? undefined : { service, servicePort: port, targetPort }
      })
      .filter(isDefined)
  })
}

export function webhookRouteOf(
  { service }: CallTarget,
  routes: readonly WebhookRoute[],
): WebhookRoute | undefined {
  return routes.find(
    (route) =>
      route.service.name === service?.name &&
      route.service.namespace === service.namespace &&
      route.servicePort === (service.port ?? 443),
  )
}
