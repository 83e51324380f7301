/** Tells whether two violations are the same failure in different runs. */
import type { Violation } from '../../checkers/verdict.ts'

/** The check and the first line of its message, without numbers, names of objects and quoted data. */
export function causeOf({ checker, message }: Pick<Violation, 'checker' | 'message'>): string {
  const sentence = (message.split('\n')[0] ?? '').replace(/\{.*|\[.*?\]|".*?"/g, '')
  const isName = (word: string): boolean =>
    /[\d/-]|^\w,?$/.test(word) && !/-(controller|collector)/.test(word)
  const words = sentence.split(' ').filter((word) => word !== '' && !isName(word))
  return `${checker}: ${words.join(' ')}`
}
