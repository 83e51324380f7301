/**
 * Validates object metadata.
 *
 * Source: k8s.io/apimachinery pkg/api/validation/objectmeta.go.
 */
import type { Features } from '../features.ts'
import type { Kind, KubeObject } from '../kind.ts'
import type { OwnerReference } from '../types.ts'
import { checkEach, checkText, collect, type FieldErrors, requireText } from './field-checks.ts'
import { invalidValue, required } from './field-error.ts'
import { annotationProblems, labelProblems } from './labels.ts'
import { nameProblems, qualifiedNameProblems } from './names.ts'

const standardFinalizers = ['kubernetes', 'orphan', 'foregroundDeletion']

export function metadataProblems(kind: Kind, { metadata }: KubeObject, features: Features): FieldErrors {
  const isRelaxed = kind.nameFormat === 'service' && features.gates.RelaxedServiceNameValidation
  const format = isRelaxed ? 'label' : kind.nameFormat
  const { name, finalizers = [] } = metadata
  return collect(
    checkText('metadata.generateName', metadata.generateName, (prefix) => nameProblems(format, prefix, true)),
    name
      ? checkText('metadata.name', name, (text) => nameProblems(format, text))
      : required('metadata.name', 'name or generateName is required'),
    kind.namespaced && requireText('metadata.namespace', metadata.namespace),
    labelProblems(metadata.labels, 'metadata.labels'),
    annotationProblems(metadata.annotations, 'metadata.annotations'),
    ownerProblems('metadata.ownerReferences', metadata.ownerReferences ?? []),
    checkEach('metadata.finalizers', finalizers, (at, text) =>
      checkText(at, text, kind.hasStrictFinalizers ? finalizerProblems : qualifiedNameProblems),
    ),
    finalizers.includes('orphan') &&
      finalizers.includes('foregroundDeletion') &&
      invalidValue(
        'metadata.finalizers',
        finalizers,
        'finalizer orphan and foregroundDeletion cannot be both set',
      ),
  )
}

export function finalizerProblems(name: string): readonly string[] {
  return name.includes('/') || standardFinalizers.includes(name)
    ? qualifiedNameProblems(name)
    : ['name is neither a standard finalizer name nor is it fully qualified']
}

function ownerProblems(field: string, owners: readonly OwnerReference[]): FieldErrors {
  const controllers = owners.filter(({ controller }) => controller).map(({ kind, name }) => `${kind}/${name}`)
  return collect(
    checkEach(field, owners, (at, owner) =>
      collect(
        !/^([^/]*\/)?[^/]+$/.test(owner.apiVersion ?? '') &&
          invalidValue(`${at}.apiVersion`, owner.apiVersion, 'version must not be empty'),
        (['kind', 'name', 'uid'] as const)
          .filter((name) => !owner[name])
          .map((name) => invalidValue(`${at}.${name}`, '', `${name} must not be empty`)),
        owner.apiVersion === 'v1' &&
          owner.kind === 'Event' &&
          invalidValue(at, owner, '/v1, Kind=Event is disallowed from being an owner'),
      ),
    ),
    controllers.length > 1 &&
      invalidValue(
        field,
        controllers,
        `Only one reference can have Controller set to true. Found "true" in references for ${controllers.join(' and ')}`,
      ),
  )
}
