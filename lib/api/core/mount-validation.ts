/**
 * Validates a container's volume mounts and devices.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import {
  checkEach,
  checkEnum,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { fieldNotFound, forbiddenField, invalidValue } from '../meta/field-error.ts'
import type { Container, Volume, VolumeMount } from '../types.ts'
import { backstepProblems, localPathProblems } from './path-validation.ts'

export function validateMounts(
  at: string,
  { volumeMounts = [], volumeDevices = [] }: Pick<Container, 'volumeMounts' | 'volumeDevices'>,
  volumes: readonly Volume[],
): FieldErrors {
  const byName = new Map(volumes.map((volume) => [volume.name, volume]))
  const named = (field: string, name: string): FieldErrors =>
    name && !byName.has(name) ? [fieldNotFound(field, name)] : requireText(field, name)
  const paths = new Set<string>()
  const placed = (field: string, path: string): FieldErrors => {
    const isTaken = paths.has(path)
    paths.add(path)
    return isTaken ? [invalidValue(field, path, 'must be unique')] : requireText(field, path)
  }
  return collect(
    checkEach(`${at}.volumeMounts`, volumeMounts, (field, mount) =>
      collect(
        named(`${field}.name`, mount.name),
        volumeDevices.some(({ name }) => name === mount.name) &&
          invalidValue(`${field}.name`, mount.name, 'must not already exist in volumeDevices'),
        placed(`${field}.mountPath`, mount.mountPath),
        optionProblems(field, mount),
      ),
    ),
    checkUnique(`${at}.volumeDevices`, volumeDevices, 'name'),
    checkEach(`${at}.volumeDevices`, volumeDevices, (field, { name, devicePath }) => {
      const volume = byName.get(name)
      return collect(
        named(`${field}.name`, name),
        volume &&
          !volume.persistentVolumeClaim &&
          !volume.ephemeral &&
          invalidValue(
            `${field}.name`,
            name,
            'can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode',
          ),
        placed(`${field}.devicePath`, devicePath),
        checkText(`${field}.devicePath`, devicePath, backstepProblems),
      )
    }),
  )
}

function optionProblems(
  at: string,
  { subPath, subPathExpr, readOnly, mountPropagation = 'None', recursiveReadOnly = 'Disabled' }: VolumeMount,
): FieldErrors {
  const isRecursive = recursiveReadOnly !== 'Disabled'
  return collect(
    checkText(`${at}.subPath`, subPath, localPathProblems),
    checkText(
      `${at}.subPathExpr`,
      subPathExpr,
      subPath ? () => ['subPathExpr and subPath are mutually exclusive'] : localPathProblems,
    ),
    checkEnum(`${at}.mountPropagation`, mountPropagation, ['Bidirectional', 'HostToContainer', 'None']),
    checkEnum(`${at}.recursiveReadOnly`, recursiveReadOnly, ['Disabled', 'Enabled', 'IfPossible']),
    isRecursive &&
      !readOnly &&
      forbiddenField(`${at}.recursiveReadOnly`, 'may only be specified when readOnly is true'),
    isRecursive &&
      mountPropagation !== 'None' &&
      forbiddenField(
        `${at}.recursiveReadOnly`,
        'may only be specified when mountPropagation is None or not specified',
      ),
  )
}
