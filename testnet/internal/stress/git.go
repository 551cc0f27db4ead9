package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

func git(root string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir = root
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %s", args[0], strings.TrimSpace(err.Error()+" "+stderr.String()))
	}
	return string(output), nil
}

// mergeBase returns the last commit that HEAD shares with base. An empty base stands for the main
// branch.
func mergeBase(root, base string) (string, error) {
	if base != "" {
		hash, err := git(root, "merge-base", "--", "HEAD", base)
		if err != nil {
			return "", fmt.Errorf("BASE is %q; use a commit or a branch that shares history with HEAD (%w)", base, err)
		}
		return strings.TrimSpace(hash), nil
	}
	for _, branch := range []string{"upstream/main", "origin/main", "main"} {
		if hash, err := mergeBase(root, branch); err == nil {
			return hash, nil
		}
	}
	return "", errors.New("there is no branch main to compare with; pass a commit as BASE")
}

// changedFiles returns the files that differ from a commit, including untracked ones, but not
// deleted ones.
func changedFiles(root, commit string) ([]string, error) {
	tracked, err := git(root, "diff", "-z", "--name-only", "--no-renames", "--diff-filter=d", commit, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := git(root, "ls-files", "-z", "--others", "--exclude-standard")
	return slices.Sorted(slices.Values(splitPaths(tracked + untracked))), err
}

// committedTests returns the content of a directory's test files in a commit, by path.
func committedTests(root, commit, dir string) (map[string]string, error) {
	listing, err := git(root, "ls-tree", "-z", "--name-only", commit, "--", dir+"/")
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, file := range splitPaths(listing) {
		if strings.HasSuffix(file, "_test.go") {
			if files[file], err = git(root, "cat-file", "blob", commit+":"+file); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}

func splitPaths(output string) []string {
	return strings.FieldsFunc(output, func(r rune) bool { return r == 0 })
}
