/**
 * Surviving mutants that cannot change behaviour, by id, with the reason. These are model-labelled: a language
 * model read the code. A mutant that only wastes work or changes an error's text does not belong here.
 */
export const equivalents: Readonly<Record<string, string>> = {}
