package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"strconv"
)

// explainDenial adds to a permission error who was denied, because the operator who reads it is
// usually root, and can open the file.
func explainDenial(err error) error {
	var denied *fs.PathError
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &denied) {
		return err
	}
	name := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	denied.Err = fmt.Errorf("%w for user %s; a node's files need the group of its service and mode 640 (chgrp, chmod), in a directory that it may enter", denied.Err, name)
	return err
}
