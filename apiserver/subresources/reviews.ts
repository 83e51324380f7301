/**
 * Serves TokenReview, SelfSubjectReview and the four authorization reviews. Reviews are evaluated on create
 * and never stored.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { FieldSelector } from '../../lib/api/meta/field-selector.ts'
import { withReturnedFields } from '../../lib/api/meta/go-form.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { badRequest, invalid } from '../../lib/api/meta/status.ts'
import type {
  FieldSelectorAttributes,
  SelfSubjectAccessReviewSpec,
  SubjectAccessReviewSpec,
} from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { authenticated, type User } from '../authn/user.ts'
import { type AccessAttributes, selectorOf } from '../authz/authorizer.ts'
import { kubeletNodeNameOf } from '../authz/node.ts'
import type { Parts } from '../parts.ts'
import { negotiate } from '../pipeline/negotiation.ts'
import { ensureNamespace } from '../registry/metadata.ts'
import { encodedResponse } from '../verbs/encode.ts'
import type { ResourceExchange } from '../verbs/resource-exchange.ts'
import { readObject, writeCall } from '../verbs/write-scope.ts'

/** @throws ApiError 400, 422, or 406 if the client accepts only a Table */
export async function createReview(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const representation = negotiate(request.http.headers['accept'], { transforms: false })
  const { options, scope } = writeCall(request, '')
  const { kind } = request
  const review = ensureNamespace(scope, await readObject(request, options))
  const problems = kind.validateCreate?.(review, parts.features) ?? []
  if (problems.length > 0) throw invalid({ group: kind.group, resource: kind.kind }, '', problems)
  const status = await statusOf(parts, request, review)
  return encodedResponse(representation, 201, withReturnedFields({ ...review, status }, kind.definition))
}

async function statusOf(
  parts: Parts,
  request: ResourceExchange,
  review: KubeObject,
): Promise<Readonly<Record<string, unknown>>> {
  switch (request.kind.kind) {
    case 'TokenReview':
      return await reviewToken(parts, review)
    case 'SelfSubjectReview':
      return { userInfo: userInfo(request.user) }
    case 'SelfSubjectAccessReview':
      return await reviewAccess(parts, request.user, asKind('SelfSubjectAccessReview', review).spec)
    case 'SelfSubjectRulesReview':
      return await reviewRules(parts, request.user, review)
    case 'SubjectAccessReview':
    case 'LocalSubjectAccessReview':
      return await reviewSubject(parts, asKind(request.kind.kind, review).spec)
    default:
      throw badRequest(`unsupported review kind ${request.kind.kind}`)
  }
}

async function reviewToken(parts: Parts, review: KubeObject) {
  const token = fieldOf(review['spec'], 'token')
  const given = fieldOf(review['spec'], 'audiences')
  const audiences = Array.isArray(given) ? given.map(String) : []
  if (typeof token !== 'string' || token === '')
    throw badRequest('token is required for TokenReview in authentication')
  const verdict = await parts.authentication.tokens.authenticate(token, audiences)
  if (!verdict) return { user: {}, error: 'invalid bearer token' }
  return { authenticated: true, user: userInfo(authenticated(verdict.user)), audiences: verdict.audiences }
}

function userInfo(user: User) {
  return {
    username: user.name,
    ...(user.uid === '' ? {} : { uid: user.uid }),
    groups: user.groups,
    ...(Object.keys(user.extra).length === 0 ? {} : { extra: user.extra }),
  }
}

async function reviewSubject(parts: Parts, spec: SubjectAccessReviewSpec) {
  const { user = '', uid = '', groups = [], extra = {} } = spec
  return await reviewAccess(parts, { name: user, uid, groups, extra }, spec)
}

async function reviewAccess(parts: Parts, user: User, spec: SelfSubjectAccessReviewSpec) {
  const decision = await parts.authorizer.authorize(attributesOf(user, spec))
  return {
    allowed: decision.allowed,
    ...(decision.reason === '' ? {} : { reason: decision.reason }),
  }
}

function attributesOf(user: User, spec: SelfSubjectAccessReviewSpec): AccessAttributes {
  const { resourceAttributes: resource, nonResourceAttributes: other } = spec
  return {
    user,
    verb: resource?.verb ?? other?.verb ?? '',
    isResource: resource !== undefined,
    group: resource?.group ?? '',
    version: resource?.version ?? '',
    resource: resource?.resource ?? '',
    subresource: resource?.subresource ?? '',
    namespace: resource?.namespace ?? '',
    name: resource?.name ?? '',
    path: other?.path ?? '',
    fieldSelector: selectorFrom(resource?.fieldSelector),
  }
}

/** As in upstream, keeps only single-value requirements. Dropping the rest can only broaden the request. */
function selectorFrom(given: FieldSelectorAttributes | undefined): FieldSelector {
  const { rawSelector, requirements = [] } = given ?? {}
  if (rawSelector) return selectorOf('list', new URLSearchParams({ fieldSelector: rawSelector }))
  return requirements
    .map(({ key, operator, values = [] }) => {
      const [value, ...more] = values
      if (value === undefined || more.length > 0 || (operator !== 'In' && operator !== 'NotIn'))
        return undefined
      return { field: key, operator: operator === 'In' ? '=' : '!=', value } as const
    })
    .filter(isDefined)
}

async function reviewRules(parts: Parts, user: User, review: KubeObject) {
  const namespace = fieldOf(review['spec'], 'namespace')
  if (typeof namespace !== 'string' || namespace === '') throw badRequest('no namespace on request')
  const rules = (await parts.rbac.rulesFor(user, namespace)).map((granted) => granted.rule)
  return {
    resourceRules: rules
      .filter((rule) => (rule.resources ?? []).length > 0)
      .map(({ verbs, apiGroups, resources, resourceNames }) => ({
        verbs,
        apiGroups,
        resources,
        ...(resourceNames === undefined ? {} : { resourceNames }),
      })),
    nonResourceRules: rules
      .filter((rule) => (rule.nonResourceURLs ?? []).length > 0)
      .map(({ verbs, nonResourceURLs }) => ({ verbs, nonResourceURLs })),
    // The Node authorizer's decisions depend on other objects and cannot be listed as rules.
    incomplete: kubeletNodeNameOf(user) !== undefined,
  }
}
