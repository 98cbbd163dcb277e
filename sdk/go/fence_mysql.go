// This file reads the errors of go-sql-driver/mysql, which have fields but no methods, without importing it.

package kunci

import (
	"errors"
	"reflect"
)

const (
	mysqlAdmitStatement     = "CALL kunci.admit(?, ?)"
	mysqlNoTransactionState = "KF006"
)

// mysqlState returns the SQLSTATE of a *mysql.MySQLError in the chain of err, and whether there is one. Unlike the
// error's number, the state is the same in all versions of the fence.
func mysqlState(err error) (state string, found bool) {
	for ; err != nil; err = errors.Unwrap(err) {
		value := reflect.Indirect(reflect.ValueOf(err))
		if value.Kind() != reflect.Struct || value.Type().Name() != "MySQLError" {
			continue
		}
		if field := value.FieldByName("SQLState"); field.IsValid() {
			state, ok := field.Interface().([5]byte)
			return string(state[:]), ok
		}
	}
	return "", false
}
