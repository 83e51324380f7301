/** The authorizer interface: request attributes in, a decision with a human-readable reason out. */
import { type FieldSelector, parseFieldSelector } from '../../lib/api/meta/field-selector.ts'
import type { User } from '../authn/user.ts'

export interface AccessAttributes {
  readonly user: User
  readonly verb: string
  readonly isResource: boolean
  readonly group: string
  readonly version: string
  readonly resource: string
  readonly subresource: string
  readonly namespace: string
  readonly name: string
  /** Used for non-resource requests. */
  readonly path: string
  /** The field selector of a list, watch or deletecollection, if any. */
  readonly fieldSelector?: FieldSelector | undefined
}

export interface AuthorizationDecision {
  readonly allowed: boolean
  readonly reason: string
  /** An explicit denial, which skips the remaining authorizers. */
  readonly isDenied?: boolean
}

export interface Authorizer {
  authorize(attributes: AccessAttributes): Promise<AuthorizationDecision>
}

const selectingVerbs = new Set(['list', 'watch', 'deletecollection'])

/** Parses the field selector. An invalid one is treated as empty, since the handler rejects it later. */
export function selectorOf(verb: string, query: URLSearchParams): FieldSelector {
  const text = selectingVerbs.has(verb) ? query.get('fieldSelector') : null
  try {
    return parseFieldSelector(text ?? '')
  } catch {
    return []
  }
}

/** Formats the text after `pods is forbidden: ` as kube-apiserver does. */
export function forbiddenText(attributes: AccessAttributes, reason: string): string {
  const user = `User ${JSON.stringify(attributes.user.name)}`
  const tail = reason === '' ? '' : `: ${reason}`
  if (!attributes.isResource)
    return `${user} cannot ${attributes.verb} path ${JSON.stringify(attributes.path)}${tail}`
  const resource =
    attributes.subresource === '' ? attributes.resource : `${attributes.resource}/${attributes.subresource}`
  const what = `${user} cannot ${attributes.verb} resource ${JSON.stringify(resource)} in API group ${JSON.stringify(attributes.group)}`
  const where =
    attributes.namespace === ''
      ? 'at the cluster scope'
      : `in the namespace ${JSON.stringify(attributes.namespace)}`
  return `${what} ${where}${tail}`
}
