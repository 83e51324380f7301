/** LocalSubjectAccessReview (authorization.k8s.io/v1). */
import { nameAndAge } from '../meta/columns.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { LocalSubjectAccessReview } from '../types.ts'
import { validateLocalReview } from './review-validation.ts'

export const localSubjectAccessReviews = defineKind<LocalSubjectAccessReview>({
  group: 'authorization.k8s.io',
  version: 'v1',
  kind: 'LocalSubjectAccessReview',
  resource: 'localsubjectaccessreviews',
  namespaced: true,
  definition: 'io.k8s.api.authorization.v1.LocalSubjectAccessReview',
  isAction: true,
  verbs: ['create'],
  validateCreate: validateLocalReview,
  columns: nameAndAge(),
})
