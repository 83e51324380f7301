/** kube-apiserver's admission flags. */
import { type Command, InvalidArgumentError } from 'commander'
import { type AdmissionOptions, admissionPluginNames, parseAdmissionConfiguration } from '../index.ts'
import { pathRelativeTo, readFlagFile } from '../../lib/component/flag-file.ts'
import type { Files } from '../../lib/platform/files.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { invalidFlag, parseFlagValue } from '../../lib/component/component-flags.ts'

export interface AdmissionFlags {
  readonly admissionControlConfigFile?: string
  readonly defaultNotReadyTolerationSeconds?: number
  readonly defaultUnreachableTolerationSeconds?: number
  readonly disableAdmissionPlugins: readonly string[]
  readonly enableAdmissionPlugins: readonly string[]
}

export function addAdmissionFlags(command: Command): Command {
  return command
    .option(
      '--enable-admission-plugins <name,…>',
      'additional plugins to enable: AlwaysPullImages, DenyServiceExternalIPs, OwnerReferencesPermissionEnforcement',
      plugins,
      [],
    )
    .option(
      '--default-not-ready-toleration-seconds <n>',
      'how long new pods stay on a node that is not ready (default: 300)',
      integer(0),
    )
    .option(
      '--default-unreachable-toleration-seconds <n>',
      'how long new pods stay on an unreachable node (default: 300)',
      integer(0),
    )
    .option('--disable-admission-plugins <name,…>', 'default plugins to disable', plugins, [])
    .option(
      '--admission-control-config-file <file>',
      'AdmissionConfiguration file with PodSecurity defaults and exemptions',
    )
}

function plugins(text: string, before: readonly string[] = []): readonly string[] {
  const names = text.split(',').filter((name) => name !== '')
  const unknown = names.find((name) => !admissionPluginNames.includes(name))
  if (unknown === undefined) return [...before, ...names]
  throw new InvalidArgumentError(
    `expected one or more of ${admissionPluginNames.join(', ')}, found ${unknown}.`,
  )
}

/** @throws CliError naming the invalid flag */
export function readAdmission(files: Files, flags: AdmissionFlags): AdmissionOptions {
  const { enableAdmissionPlugins: enabled, disableAdmissionPlugins: disabled } = flags
  const both = enabled.find((name) => disabled.includes(name))
  if (both !== undefined) throw invalidFlag('--disable-admission-plugins', `${both} is enabled as well`)
  const flag = '--admission-control-config-file'
  const path = flags.admissionControlConfigFile
  if (path === undefined) return { enabled, disabled }
  const text = readFlagFile(files, flag, path)
  const readNext = (name: string) => readFlagFile(files, flag, pathRelativeTo(path, name))
  return { enabled, disabled, ...parseFlagValue(flag, () => parseAdmissionConfiguration(text, readNext)) }
}
