/** Turns a project's manifests into what a run applies, with the program in place of the Deployment. */
import { valueAt } from '../../../lib/api/meta/json.ts'
import type { NamedObject } from '../../../cluster/library/manifests.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { certify } from './certificates.ts'
import { callTargetsOf, type WebhookRoute, webhookRouteOf, routesTo } from './webhooks.ts'
import { placeholderOf, type ProjectWorkload } from './workload.ts'

export interface Project {
  readonly workload: ProjectWorkload
  readonly objects: readonly NamedObject[]
  /** Applied once the controller's pod exists, because they may intercept its creation. */
  readonly webhookConfigurations: readonly NamedObject[]
  /** All Service ports that lead to the pod. The controller may register webhooks for them itself. */
  readonly routes: readonly WebhookRoute[]
  /** The program's ports that the manifests' webhooks lead to. */
  readonly webhookPorts: readonly number[]
  readonly certificateFiles: Readonly<Record<string, string>>
  readonly notes: readonly string[]
}

/** Objects of these groups are left out if their CRDs are missing. The controller does not depend on them. */
const addOnGroups = ['cert-manager.io', 'monitoring.coreos.com']

export async function projectOf(workload: ProjectWorkload, given: readonly NamedObject[]): Promise<Project> {
  const allRoutes = routesTo(workload, given)
  const replaced = given.map((object) => (object === workload.object ? placeholderOf(workload) : object))
  const certified = await certify(workload, replaced, allRoutes)
  const defined = given
    .filter(({ kind }) => kind === 'CustomResourceDefinition')
    .map((definition) => valueAt(definition, ['spec', 'group']))
  const isLeftOut = ({ apiVersion }: NamedObject): boolean =>
    addOnGroups.some((group) => apiVersion.startsWith(`${group}/`) && !defined.includes(group))
  const objects = certified.objects.filter((object) => !isLeftOut(object))
  const isLate = ({ kind }: NamedObject): boolean => kind.endsWith('WebhookConfiguration')
  const targets = objects.flatMap(callTargetsOf)
  const unserved = targets
    .filter((target) => !webhookRouteOf(target, allRoutes))
    .map((target) => target.service?.name)
    .filter(isDefined)
  const skipped = given.filter((object) => isLeftOut(object) && !object.apiVersion.startsWith('cert-manager'))
  return {
    workload,
    objects: objects.filter((object) => !isLate(object)),
    webhookConfigurations: objects.filter(isLate),
    routes: allRoutes,
    webhookPorts: [
      ...new Set(targets.map((target) => webhookRouteOf(target, allRoutes)?.targetPort).filter(isDefined)),
    ],
    certificateFiles: certified.files,
    notes: [
      ...skipped.map(({ kind, metadata }) => `${kind} ${metadata.name} was not applied: its CRD is missing`),
      ...[...new Set(unserved)].map(
        (name) => `nothing serves the webhooks of Service ${name}, which does not select ${workload.name}`,
      ),
    ],
  }
}

/** The namespaces that the objects need and do not define, as `helm install --create-namespace` adds them. */
export function missingNamespaces(objects: readonly NamedObject[]): readonly NamedObject[] {
  const names = new Set(objects.map(({ metadata }) => metadata.namespace).filter(isDefined))
  for (const { kind, metadata } of objects) if (kind === 'Namespace') names.delete(metadata.name)
  return [...names]
    .filter((name) => name !== 'default' && !name.startsWith('kube-'))
    .map((name) => ({ apiVersion: 'v1', kind: 'Namespace', metadata: { name } }))
}
