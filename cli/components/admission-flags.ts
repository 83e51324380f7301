/** kube-apiserver's flags about admission plugins, read into the API server's configuration. */
import { type Command, InvalidArgumentError } from 'commander'
import {
  type AdmissionOptions,
  admissionPluginNames,
  parseAdmissionConfiguration,
} from '../../apiserver/index.ts'
import { readFlagFile } from '../../cluster/flag-file.ts'
import type { Files } from '../../platform/files.ts'
import { parsed } from './access-flags.ts'
import { wrong } from './component-flags.ts'

export interface AdmissionFlags {
  readonly admissionControlConfigFile?: string
  readonly disableAdmissionPlugins: readonly string[]
  readonly enableAdmissionPlugins: readonly string[]
}

/** Adds all of them. */
export function addAdmissionFlags(command: Command): Command {
  return command
    .option(
      '--enable-admission-plugins <name,…>',
      'run these as well: AlwaysPullImages, DenyServiceExternalIPs',
      plugins,
      [],
    )
    .option('--disable-admission-plugins <name,…>', 'of those that run by default', plugins, [])
    .option(
      '--admission-control-config-file <file>',
      'an AdmissionConfiguration: defaults and exemptions of PodSecurity',
    )
}

function plugins(text: string, before: readonly string[] = []): readonly string[] {
  const names = text.split(',').filter((name) => name !== '')
  const unknown = names.find((name) => !admissionPluginNames.includes(name))
  if (unknown === undefined) return [...before, ...names]
  throw new InvalidArgumentError(`expected some of ${admissionPluginNames.join(', ')}, found ${unknown}.`)
}

/** Reads the file that is named. @throws CliError naming the flag that is wrong */
export function readAdmission(files: Files, flags: AdmissionFlags): AdmissionOptions {
  const { enableAdmissionPlugins: enabled, disableAdmissionPlugins: disabled } = flags
  const both = enabled.find((name) => disabled.includes(name))
  if (both !== undefined) throw wrong('--disable-admission-plugins', `${both} is enabled as well`)
  const flag = '--admission-control-config-file'
  const path = flags.admissionControlConfigFile
  if (path === undefined) return { enabled, disabled }
  const text = readFlagFile(files, flag, path)
  const folder = path.slice(0, path.lastIndexOf('/') + 1)
  const readNext = (name: string) => readFlagFile(files, flag, name.startsWith('/') ? name : folder + name)
  return { enabled, disabled, ...parsed(flag, () => parseAdmissionConfiguration(text, readNext)) }
}
