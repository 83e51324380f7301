/**
 * Validates OS-specific pod fields and Windows options.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (validateLinux, validateWindows,
 * validateWindowsHostProcessPod).
 */
import {
  checkLength,
  checkText,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import type { PodSecurityContext, PodSpec, SecurityContext, WindowsSecurityContextOptions } from '../types.ts'
import { containersByField } from './pod-containers.ts'

const linuxFields = [
  'appArmorProfile',
  'seLinuxOptions',
  'seLinuxChangePolicy',
  'seccompProfile',
  'fsGroup',
  'fsGroupChangePolicy',
  'sysctls',
  'runAsUser',
  'runAsGroup',
  'supplementalGroups',
  'supplementalGroupsPolicy',
  'capabilities',
  'readOnlyRootFilesystem',
  'privileged',
  'allowPrivilegeEscalation',
  'procMount',
] as const
const notOnWindows = 'cannot be set for a windows pod'

export function operatingSystemProblems(spec: PodSpec, field: string): FieldErrors {
  const os = spec.os?.name
  const contextProblems = (
    at: string,
    context: (PodSecurityContext & SecurityContext) | undefined,
  ): FieldErrors =>
    collect(
      os === 'windows' && forbidFields(at, context, linuxFields, notOnWindows),
      os === 'linux' &&
        forbidFields(at, context, ['windowsOptions'], 'windows options cannot be set for a linux pod'),
      context?.windowsOptions && windowsOptionProblems(`${at}.windowsOptions`, context.windowsOptions),
    )
  return collect(
    spec.os && requireEnum(`${field}.os.name`, os, ['linux', 'windows']),
    os === 'windows' &&
      forbidFields(field, spec, ['hostUsers', 'hostPID', 'hostIPC', 'shareProcessNamespace'], notOnWindows),
    contextProblems(`${field}.securityContext`, spec.securityContext),
    containersByField(spec).flatMap(([at, { securityContext }]) =>
      contextProblems(`${field}.${at}.securityContext`, securityContext),
    ),
    hostProcessProblems(spec, field),
  )
}

function windowsOptionProblems(at: string, options: WindowsSecurityContextOptions): FieldErrors {
  return collect(
    checkText(`${at}.gmsaCredentialSpecName`, options.gmsaCredentialSpecName, dns1123SubdomainProblems),
    checkText(`${at}.gmsaCredentialSpec`, options.gmsaCredentialSpec, (text) =>
      text ? [] : ['cannot be empty'],
    ),
    checkLength(`${at}.gmsaCredentialSpec`, options.gmsaCredentialSpec, 64 * 1024),
    checkText(`${at}.runAsUserName`, options.runAsUserName, (name) =>
      /^([^\\]{1,255}\\)?[^"/\\:;|=,+*?<>@[\]\p{Cc}]{1,104}$/u.test(name)
        ? []
        : [
            'must be USER or DOMAIN\\USER, with a USER of at most 104 characters and none of "/\\:;|=,+*?<>@[]',
          ],
    ),
  )
}

function hostProcessProblems(spec: PodSpec, field: string): FieldErrors {
  const ofPod = spec.securityContext?.windowsOptions?.hostProcess
  const all = [
    ofPod,
    ...containersByField(spec).map(
      ([, { securityContext }]) => securityContext?.windowsOptions?.hostProcess ?? ofPod ?? false,
    ),
  ]
  if (!all.includes(true)) return []
  return collect(
    all.includes(false) &&
      invalidValue(
        field,
        '',
        'If pod contains any hostProcess containers then all containers must be HostProcess containers',
      ),
    !spec.hostNetwork &&
      invalidValue(
        `${field}.hostNetwork`,
        false,
        'hostNetwork must be true if pod contains any hostProcess containers',
      ),
  )
}
