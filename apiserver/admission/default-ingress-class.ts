/**
 * DefaultIngressClass assigns the default class to an Ingress that specifies none.
 * Source: k8s.io/kubernetes plugin/pkg/admission/network/defaultingressclass.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { ingressClasses } from '../../lib/api/networking/ingress-class.ts'
import type { Named } from '../../lib/api/persisted.ts'
import type { IngressClass } from '../../lib/api/types.ts'
import { listObjectsOf, type Lookup } from './lookup.ts'
import type { AdmissionPlugin } from './plugin.ts'

const defaultAnnotation = 'ingressclass.kubernetes.io/is-default-class'
const legacyAnnotation = 'kubernetes.io/ingress.class'

export function defaultIngressClass(lookup: Lookup): AdmissionPlugin {
  return {
    name: 'DefaultIngressClass',
    async mutate({ kind, operation, subresource }, object) {
      const isIngress = kind.group === 'networking.k8s.io' && kind.resource === 'ingresses'
      if (!isIngress || operation !== 'CREATE' || subresource !== '') return object
      const ingress = asKind('Ingress', object)
      const isNamed = ingress.spec?.ingressClassName !== undefined
      if (isNamed || ingress.metadata.annotations?.[legacyAnnotation] !== undefined) return object
      const classes = await listObjectsOf(lookup, ingressClasses, undefined)
      const ingressClassName = defaultClassName(classes)
      if (ingressClassName === undefined) return object
      return { ...ingress, spec: { ...ingress.spec, ingressClassName } }
    },
  }
}

/** Returns the newest default class. Ties are broken by name. */
export function defaultClassName(classes: readonly Named<IngressClass>[]): string | undefined {
  const [first] = classes
    .filter(({ metadata }) => metadata.annotations?.[defaultAnnotation] === 'true')
    .map(({ metadata }) => ({ name: metadata.name, age: metadata.creationTimestamp ?? '' }))
    .toSorted((a, b) => (a.age !== b.age ? (a.age > b.age ? -1 : 1) : a.name < b.name ? -1 : 1))
  return first?.name
}
