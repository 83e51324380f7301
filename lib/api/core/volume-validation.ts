/**
 * Validates a pod's volumes.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidateVolumes).
 */
import {
  checkEach,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { annotationProblems, labelProblems } from '../meta/labels.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import { tryParseQuantity } from '../meta/quantity.ts'
import type {
  ConfigMapProjection,
  DownwardAPIVolumeFile,
  KeyToPath,
  PersistentVolumeClaimTemplate,
  ProjectedVolumeSource,
  Volume,
} from '../types.ts'
import { validateClaimSpec } from './claim-validation.ts'
import { fieldReferenceProblems, resourceReferenceProblems } from './environment-validation.ts'
import { filePathProblems, localPathProblems } from './path-validation.ts'
import { validateStorageSource } from './storage-source-validation.ts'

export function validateVolumes(volumes: readonly Volume[] | undefined, field: string): FieldErrors {
  return collect(
    checkUnique(field, volumes, 'name'),
    checkEach(field, volumes, (at, volume) => {
      const sources = Object.keys(volume).filter((key) => key !== 'name')
      return collect(
        requireText(`${at}.name`, volume.name, dns1123LabelProblems),
        sources.length === 0 && required(at, 'must specify a volume type'),
        sources
          .slice(1)
          .map((extra) => forbiddenField(`${at}.${extra}`, 'may not specify more than 1 volume type')),
        validateStorageSource(at, volume.name, volume),
        sourceProblems(at, volume),
      )
    }),
  )
}

/** Validates the requested lifetime of a ServiceAccount token. */
export function tokenLifetimeProblems(field: string, seconds: number | undefined): FieldErrors {
  if (seconds === undefined) return []
  return collect(
    seconds < 600 && invalidValue(field, seconds, 'may not specify a duration less than 10 minutes'),
    seconds > 2 ** 32 && invalidValue(field, seconds, 'may not specify a duration larger than 2^32 seconds'),
  )
}

function sourceProblems(at: string, volume: Volume): FieldErrors {
  const {
    configMap,
    csi,
    downwardAPI,
    emptyDir,
    ephemeral,
    gitRepo,
    persistentVolumeClaim: claim,
    projected,
    secret,
  } = volume
  return collect(
    configMap && keysProblems(`${at}.configMap`, configMap),
    secret && requireText(`${at}.secret.secretName`, secret.secretName),
    checkEach(`${at}.secret.items`, secret?.items, itemProblems),
    checkEach(`${at}.downwardAPI.items`, downwardAPI?.items, downwardFileProblems),
    projected && projectedProblems(`${at}.projected`, projected),
    (['configMap', 'secret', 'downwardAPI', 'projected'] as const).flatMap((type) =>
      modeProblems(`${at}.${type}.defaultMode`, volume[type]?.defaultMode),
    ),
    (tryParseQuantity(emptyDir?.sizeLimit)?.nano ?? 0n) < 0n &&
      forbiddenField(`${at}.emptyDir.sizeLimit`, 'SizeLimit field must be a valid resource quantity'),
    claim && requireText(`${at}.persistentVolumeClaim.claimName`, claim.claimName),
    ephemeral && claimTemplateProblems(`${at}.ephemeral.volumeClaimTemplate`, ephemeral.volumeClaimTemplate),
    csi?.nodePublishSecretRef &&
      requireText(
        `${at}.csi.nodePublishSecretRef.name`,
        csi.nodePublishSecretRef.name,
        dns1123SubdomainProblems,
      ),
    gitRepo && requireText(`${at}.gitRepo.repository`, gitRepo.repository),
    checkText(`${at}.gitRepo.directory`, gitRepo?.directory, localPathProblems),
  )
}

function modeProblems(field: string, mode = 0): FieldErrors {
  return mode >= 0 && mode <= 0o777
    ? []
    : [invalidValue(field, mode, 'must be a number between 0 and 0777 (octal), both inclusive')]
}

function keysProblems(at: string, { name, items }: ConfigMapProjection): FieldErrors {
  return collect(requireText(`${at}.name`, name), checkEach(`${at}.items`, items, itemProblems))
}

function itemProblems(at: string, { key, path, mode }: KeyToPath): FieldErrors {
  return collect(
    requireText(`${at}.key`, key),
    requireText(`${at}.path`, path, filePathProblems),
    modeProblems(`${at}.mode`, mode),
  )
}

function downwardFileProblems(
  at: string,
  { path, mode, fieldRef, resourceFieldRef }: DownwardAPIVolumeFile,
): FieldErrors {
  return collect(
    requireText(`${at}.path`, path, filePathProblems),
    modeProblems(`${at}.mode`, mode),
    !fieldRef === !resourceFieldRef && required(at, 'one of fieldRef and resourceFieldRef is required'),
    fieldRef && fieldReferenceProblems(`${at}.fieldRef`, fieldRef, 'file'),
    resourceFieldRef && requireText(`${at}.resourceFieldRef.containerName`, resourceFieldRef.containerName),
    resourceFieldRef && resourceReferenceProblems(`${at}.resourceFieldRef`, resourceFieldRef),
  )
}

function projectedProblems(field: string, { sources = [] }: ProjectedVolumeSource): FieldErrors {
  const paths = sources.flatMap(
    (source) =>
      (source.secret ?? source.configMap ?? source.downwardAPI)?.items?.map(({ path }) => path) ?? [],
  )
  return collect(
    new Set(paths).size < paths.length && invalidValue(field, paths, 'conflicting duplicate paths'),
    checkEach(`${field}.sources`, sources, (at, source) => {
      const { secret, configMap, downwardAPI, serviceAccountToken: token } = source
      return collect(
        Object.keys(source).length > 1 &&
          forbiddenField(at, 'may not specify more than 1 volume type per source'),
        secret && keysProblems(`${at}.secret`, secret),
        configMap && keysProblems(`${at}.configMap`, configMap),
        checkEach(`${at}.downwardAPI.items`, downwardAPI?.items, downwardFileProblems),
        tokenLifetimeProblems(`${at}.serviceAccountToken.expirationSeconds`, token?.expirationSeconds),
        token && requireText(`${at}.serviceAccountToken.path`, token.path, filePathProblems),
      )
    }),
  )
}

function claimTemplateProblems(at: string, template: PersistentVolumeClaimTemplate | undefined): FieldErrors {
  if (template === undefined) return [required(at)]
  const { labels, annotations, ...rest } = template.metadata ?? {}
  return collect(
    labelProblems(labels, `${at}.metadata.labels`),
    annotationProblems(annotations, `${at}.metadata.annotations`),
    Object.keys(rest).map((name) =>
      forbiddenField(`${at}.metadata.${name}`, 'cannot be set for an ephemeral volume'),
    ),
    validateClaimSpec(template.spec, `${at}.spec`),
  )
}
