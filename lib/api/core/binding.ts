/** Binding (v1). */
import { nameAndAge } from '../meta/columns.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { Binding } from '../types.ts'

export const bindings = defineKind<Binding>({
  group: '',
  version: 'v1',
  kind: 'Binding',
  resource: 'bindings',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Binding',
  // Creating a Binding updates its pod, and stores no object of this kind.
  isAction: true,
  verbs: ['create'],
  columns: nameAndAge(),
})
